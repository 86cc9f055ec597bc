//! The membership views of all nodes, updated with every event. Queries take constant time.

/// For each pair of nodes, whether one lists the other's current generation as live.
///
/// A node is present while its process runs and has not stopped. The view of an absent node
/// does not count.
#[derive(Default)]
pub(crate) struct Views {
    /// One bit per subject, by observer.
    rows: Vec<Vec<u64>>,
    present: Vec<bool>,
    /// Number of observers that list a subject.
    listed: Vec<usize>,
    present_nodes: usize,
    /// Pairs with a present subject.
    known: usize,
    /// Pairs with an absent subject: stale entries (`ghosts` in the API).
    ghosts: usize,
}

impl Views {
    /// Adds a present node that knows no other.
    pub(crate) fn add(&mut self) {
        self.rows.push(Vec::new());
        self.present.push(true);
        self.listed.push(0);
        self.present_nodes += 1;
    }

    /// Records whether a present observer lists the subject as live.
    pub(crate) fn set(&mut self, observer: usize, subject: usize, live: bool) {
        let word = subject / 64;
        let bit = 1 << (subject % 64);
        let row = &mut self.rows[observer];
        if row.len() <= word {
            row.resize(word + 1, 0);
        }
        if (row[word] & bit != 0) == live {
            return;
        }
        row[word] ^= bit;
        let pairs = if self.present[subject] { &mut self.known } else { &mut self.ghosts };
        if live {
            *pairs += 1;
            self.listed[subject] += 1;
        } else {
            *pairs -= 1;
            self.listed[subject] -= 1;
        }
    }

    /// Records that a node has stopped. The entries that list it become stale.
    pub(crate) fn on_stop(&mut self, node: usize) {
        if !self.present[node] {
            return;
        }
        self.present[node] = false;
        self.clear_row(node);
        self.present_nodes -= 1;
        self.known -= self.listed[node];
        self.ghosts += self.listed[node];
    }

    /// Records that a node begins a new generation: it knows no other, and no other knows it.
    pub(crate) fn on_restart(&mut self, node: usize) {
        self.on_stop(node);
        self.clear_column(node);
        self.present[node] = true;
        self.present_nodes += 1;
    }

    /// Records that no node knows this one any more.
    pub(crate) fn clear_column(&mut self, subject: usize) {
        for observer in 0..self.rows.len() {
            self.set(observer, subject, false);
        }
    }

    /// Clears the view of a node, before it is rebuilt from its member list.
    pub(crate) fn clear_row(&mut self, observer: usize) {
        for subject in 0..self.rows[observer].len() * 64 {
            if subject < self.present.len() {
                self.set(observer, subject, false);
            }
        }
    }

    pub(crate) fn is_present(&self, node: usize) -> bool {
        self.present[node]
    }

    pub(crate) fn knows(&self, observer: usize, subject: usize) -> bool {
        let word = self.rows[observer].get(subject / 64).copied().unwrap_or(0);
        word >> (subject % 64) & 1 == 1
    }

    pub(crate) fn present_nodes(&self) -> usize {
        self.present_nodes
    }

    pub(crate) fn listed(&self, subject: usize) -> usize {
        self.listed[subject]
    }

    pub(crate) fn known(&self) -> usize {
        self.known
    }

    pub(crate) fn ghosts(&self) -> usize {
        self.ghosts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(views: &Views) -> (usize, usize, usize) {
        (views.present_nodes(), views.known(), views.ghosts())
    }

    #[test]
    fn counts_follow_crashes_and_restarts() {
        let mut views = Views::default();
        for _ in 0..100 {
            views.add();
        }
        for observer in 0..100 {
            for subject in (0..100).filter(|&subject| subject != observer) {
                views.set(observer, subject, true);
            }
        }
        assert_eq!(counts(&views), (100, 9_900, 0));

        views.on_stop(70);
        assert_eq!((counts(&views), views.listed(70)), ((99, 9_702, 99), 99));
        views.set(3, 70, false);
        views.set(3, 70, false);
        assert_eq!((counts(&views), views.listed(70)), ((99, 9_702, 98), 98));
        assert!(!views.knows(3, 70) && views.knows(4, 70) && !views.knows(70, 4));

        views.on_restart(70);
        assert_eq!((counts(&views), views.listed(70)), ((100, 9_702, 0), 0));
        views.set(3, 70, true);
        assert_eq!(counts(&views), (100, 9_703, 0));
    }
}
