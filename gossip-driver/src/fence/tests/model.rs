//! A model of a store, a cache and the messages between writers and a node, as actors that make one
//! step at a time. Any order of steps is possible.

use std::collections::BTreeMap;
use std::mem;

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestError, TestRng, TestRunner};

use super::super::*;

const KEYS: usize = 3;
/// Number of keys that are in different stripes. The others share the stripe of the first.
const STRIPES: usize = 2;

/// An actor and where it stands. Each step takes it one line further, and at last back to the first.
#[derive(Debug)]
enum Actor {
    Reader,
    Began { key: usize, ticket: Ticket },
    Loaded { key: usize, ticket: Ticket, version: u32 },

    Writer,
    Wrote { key: usize },

    Receiver,
    Invalidating { key: usize, oldest: u32 },

    Flusher,
    Flushing { raised: usize, oldest: [u32; KEYS] },
}

use Actor::{Flusher, Reader, Receiver, Writer};

/// The fence, and faulty relatives in which the model must find the fault.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Variant {
    Fence,
    NoFence,
    InvalidationRemovesFirst,
    FlushOnlyClears,
}

struct Model<'f> {
    variant: Variant,
    fence: &'f Fence<u32>,
    keys: [u32; KEYS],
    /// The present version of each value.
    store: [u32; KEYS],
    cache: BTreeMap<usize, u32>,
    /// Keys whose invalidations are published and not delivered.
    in_flight: Vec<usize>,
    /// The version that the store held when the last finished invalidation or flush began. This is at
    /// least the version that the invalidation announces.
    oldest: [u32; KEYS],
}

impl<'f> Model<'f> {
    fn new(variant: Variant, fence: &'f Fence<u32>, keys: [u32; KEYS]) -> Self {
        let (store, oldest) = ([0; KEYS], [0; KEYS]);
        Self { variant, fence, keys, store, cache: BTreeMap::new(), in_flight: vec![], oldest }
    }

    /// Takes `actor` one step further. `choice` selects a key or message where there is one to select.
    fn step(&mut self, actor: Actor, choice: usize) -> Actor {
        let key = choice % KEYS;
        match actor {
            Reader if self.cache.contains_key(&key) => Reader,
            Reader => Actor::Began { key, ticket: self.fence.begin(&self.keys[key]) },
            Actor::Began { key, ticket } => Actor::Loaded { key, ticket, version: self.store[key] },
            Actor::Loaded { key, ticket, version } => {
                let filled = self.fence.fill(ticket, || {
                    self.cache.insert(key, version);
                });
                if !filled && self.variant == Variant::NoFence {
                    self.cache.insert(key, version);
                }
                Reader
            }

            Writer => {
                self.store[key] += 1;
                Actor::Wrote { key }
            }
            Actor::Wrote { key } => {
                self.in_flight.push(key);
                Writer
            }

            Receiver if self.in_flight.is_empty() => Receiver,
            Receiver => {
                let key = self.in_flight.swap_remove(choice % self.in_flight.len());
                let oldest = self.store[key];
                self.invalidate(key, self.variant == Variant::InvalidationRemovesFirst);
                Actor::Invalidating { key, oldest }
            }
            Actor::Invalidating { key, oldest } => {
                self.invalidate(key, self.variant != Variant::InvalidationRemovesFirst);
                self.oldest[key] = self.oldest[key].max(oldest);
                Receiver
            }

            Flusher => self.flush(0, self.store),
            Actor::Flushing { raised, oldest } if raised < STRIPES => self.flush(raised, oldest),
            Actor::Flushing { oldest, .. } => {
                self.cache.clear();
                (0..KEYS).for_each(|key| self.oldest[key] = self.oldest[key].max(oldest[key]));
                Flusher
            }
        }
    }

    /// Makes one half of an invalidation.
    fn invalidate(&mut self, key: usize, removes: bool) {
        if removes {
            self.cache.remove(&key);
        } else {
            self.bump_generation(key);
        }
    }

    /// Makes the part of a flush for the stripe of `key`.
    fn flush(&self, key: usize, oldest: [u32; KEYS]) -> Actor {
        if self.variant != Variant::FlushOnlyClears {
            self.bump_generation(key);
        }
        Actor::Flushing { raised: key + 1, oldest }
    }

    fn bump_generation(&self, key: usize) {
        self.fence.stripes[self.fence.stripe(&self.keys[key])].bump_generation();
    }

    /// Lets `actors` make their steps in the order of `schedule`. Each number in it names an actor, by
    /// its remainder, and a choice. Fails if an entry is older after a step than the last invalidation of its key, or than
    /// the last flush.
    fn run(&mut self, mut actors: Vec<Actor>, schedule: &[u8]) -> Result<(), TestCaseError> {
        for step in schedule {
            let (index, choice) =
                (usize::from(*step) % actors.len(), usize::from(*step) / actors.len());
            let actor = mem::replace(&mut actors[index], Reader);
            actors[index] = self.step(actor, choice);
            for (&key, version) in &self.cache {
                prop_assert!(self.oldest[key] <= *version, "key {} is {}", key, version);
            }
        }
        Ok(())
    }
}

/// Returns keys of which the first and the last are in one stripe.
fn keys(fence: &Fence<u32>) -> [u32; KEYS] {
    let in_stripe = |same| move |key: &u32| (fence.stripe(key) == fence.stripe(&0)) == same;
    [0, (1..).find(in_stripe(false)).unwrap(), (1..).find(in_stripe(true)).unwrap()]
}

/// Runs several actors of each kind with several keys.
fn crowd(variant: Variant, schedule: &[u8]) -> Result<(), TestCaseError> {
    let mut actors = vec![Writer, Writer, Receiver, Receiver, Flusher];
    actors.extend((0..4).map(|_| Reader));
    let fence = Fence::new();
    Model::new(variant, &fence, keys(&fence)).run(actors, schedule)
}

fn schedules() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(any::<u8>(), 0..300)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn fence_admits_no_stale_entry(schedule in schedules()) {
        crowd(Variant::Fence, &schedule)?;
    }
}

/// Returns the smallest schedule found in which `variant` leaves an old entry in the cache.
fn fault(variant: Variant) -> Option<Vec<u8>> {
    let config = ProptestConfig { cases: 1_000, failure_persistence: None, ..Default::default() };
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut runner = TestRunner::new_with_rng(config, rng);
    match runner.run(&schedules(), |schedule| crowd(variant, &schedule)) {
        Err(TestError::Fail(_, schedule)) => Some(schedule),
        Err(TestError::Abort(reason)) => panic!("{reason}"),
        Ok(()) => None,
    }
}

#[test]
fn model_finds_stale_entries_without_a_fence() {
    let faulty = [Variant::NoFence, Variant::InvalidationRemovesFirst, Variant::FlushOnlyClears];
    for variant in faulty {
        let schedule = fault(variant).unwrap_or_else(|| panic!("{variant:?} has no fault"));
        assert!(crowd(variant, &schedule).is_err(), "it is the entry that is too old");
        crowd(Variant::Fence, &schedule).unwrap();
    }
}

/// Returns the number of all orders in which `actors` can make their steps with one key, and the
/// number of those that leave an old entry in the cache of `variant`.
fn every_order(variant: Variant, actors: fn() -> Vec<Actor>, steps: &[usize]) -> (usize, usize) {
    let fence = Fence::new();
    let keys = keys(&fence);
    let (mut all, mut faults) = (0, 0);
    each_order(&mut steps.to_vec(), &mut vec![], &mut |order| {
        let outcome = Model::new(variant, &fence, keys).run(actors(), order);
        all += 1;
        faults += usize::from(outcome.is_err());
    });
    (all, faults)
}

/// Visits each order in which actors can make their remaining `steps`.
fn each_order(steps: &mut [usize], order: &mut Vec<u8>, visit: &mut impl FnMut(&[u8])) {
    if steps.iter().all(|left| *left == 0) {
        visit(order);
    }
    for actor in 0..steps.len() {
        if steps[actor] > 0 {
            steps[actor] -= 1;
            order.push(actor as u8);
            each_order(steps, order, visit);
            order.pop();
            steps[actor] += 1;
        }
    }
}

#[test]
fn fence_admits_no_stale_entry_in_any_interleaving() {
    let invalidated = || vec![Reader, Reader, Writer, Receiver];
    let steps = [3, 3, 2, 2];
    let (orders, faults) = every_order(Variant::Fence, invalidated, &steps);
    assert_eq!((orders, faults), (25_200, 0), "10! / (3! 3! 2! 2!)");
    assert_ne!(every_order(Variant::NoFence, invalidated, &steps).1, 0);

    let flushed = || vec![Reader, Reader, Writer, Flusher];
    let steps = [3, 3, 1, 3];
    let (orders, faults) = every_order(Variant::Fence, flushed, &steps);
    assert_eq!((orders, faults), (16_800, 0), "10! / (3! 3! 1! 3!)");
    assert_ne!(every_order(Variant::FlushOnlyClears, flushed, &steps).1, 0);
}
