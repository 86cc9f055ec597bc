//! The view: a function of the state.

use console::{measure_text_width, truncate_str};
use jiff::{Timestamp, ZonedDateTime};
use ratatui::buffer::Buffer;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Clear, Paragraph, Row, Table, Widget, Wrap};

use super::state::{Focus, State};
use crate::api_types::{Encryption, Event, Info, Member, Problem, STATUSES};
use crate::command::output::{age, cluster_name, health, millis, tags};
use crate::util::text::sanitize;

/// Width from which the addresses of all members are shown. Below it the selected member shows its own.
const WIDE: u16 = 120;

/// Width of the longest IPv6 address with a port.
const MAX_ADDRESS_WIDTH: u16 = 47;

const HELP: &str = "\
↑ ↓ PgUp PgDn Home End  select a member
w or Enter              show why it is suspect or dead
s                       sort by status, name, since, rtt
/                       filter by name, status, address, tag
Esc                     clear the filter, then quit
q or Ctrl-C             quit

SINCE: time in this status. RTT: latency.";

pub(super) fn draw(state: &State, area: Rect, buffer: &mut Buffer) {
    let events = (area.height / 4).clamp(4, 16);
    let problems = problem_lines(state, area.width);
    let rows = [
        Constraint::Length(2),
        Constraint::Length((problems.len() as u16).min(area.height / 3)),
        Constraint::Length(events),
        Constraint::Fill(1),
        Constraint::Length(1),
    ];
    let [head, problem_area, events, members, foot] = Layout::vertical(rows).areas(area);
    draw_header(state, head, buffer);
    Paragraph::new(problems).render(problem_area, buffer);
    draw_events(state, events, buffer);
    draw_members(state, members, buffer);
    draw_footer(state, foot, buffer);
    match &state.focus {
        Focus::Help => draw_box("Keys", HELP, area, buffer),
        Focus::Why(text) => draw_box("Why", text, area, buffer),
        Focus::Members | Focus::Filter => {}
    }
}

/// Removes the colours of a drawing, and leaves bold, dim and reversed text.
pub(super) fn remove_colors(buffer: &mut Buffer) {
    for cell in &mut buffer.content {
        cell.fg = Color::Reset;
        cell.bg = Color::Reset;
    }
}

/// Draws two lines about the agent: its cluster, and its encryption, health and traffic.
fn draw_header(state: &State, area: Rect, buffer: &mut Buffer) {
    let Some(info) = state.snapshot.as_ref().map(|snapshot| &snapshot.info) else { return };
    let counts = STATUSES.into_iter().flat_map(|status| {
        let count = info.members.get(status).copied().filter(|count| *count > 0);
        count.map(|count| Span::styled(format!(" {count} {status} "), color(status)))
    });
    let names = format!(" {} on {} ", cluster_name(&info.cluster), sanitize(&info.name));
    let names = truncate_str(&names, usize::from(area.width / 2), "… ").into_owned();
    let first = std::iter::once(names.bold()).chain(counts).chain([settled(info)]);
    let health = format!("   health {}", health(info)).into();
    let rate = state.rate;
    let traffic = format!(
        "   sends {:.0}/s {}   receives {:.0}/s {}",
        rate.datagrams_sent,
        format_throughput(rate.bytes_sent),
        rate.datagrams_received,
        format_throughput(rate.bytes_received),
    );
    let second = [encryption(info), health, traffic.into()];
    Paragraph::new(vec![Line::from_iter(first), Line::from_iter(second)]).render(area, buffer);
}

/// Returns a line for the cause of each problem, and one for its next step.
fn problem_lines(state: &State, width: u16) -> Vec<Line<'static>> {
    let problems = state.snapshot.iter().flat_map(|it| &it.info.problems);
    let line = |text: String| Line::from(fit(&sanitize(&text), width));
    let lines = |Problem { code, cause, action }: &Problem| {
        [line(format!(" {code}: {cause}")).yellow().bold(), line(format!("   {action}"))]
    };
    problems.flat_map(lines).collect()
}

fn settled(info: &Info) -> Span<'static> {
    let has_suspects = info.members.get("suspect").is_some_and(|count| *count > 0);
    match (info.isolated, info.settled && !has_suspects) {
        (true, _) => " isolated".red().bold(),
        (false, true) if info.ready => " converged".into(),
        (false, _) => " converging".into(),
    }
}

/// Describes the encryption, in yellow if traffic can be read or forged.
fn encryption(info: &Info) -> Span<'static> {
    let encryption = info.encryption();
    let text = format!(" encryption {encryption}");
    match encryption {
        Encryption::Off | Encryption::Optional => text.yellow(),
        Encryption::On | Encryption::Tls => text.into(),
    }
}

/// Returns bytes per second.
fn format_throughput(bytes: f64) -> String {
    match bytes {
        bytes if bytes < 1e3 => format!("{bytes:.0} B/s"),
        bytes if bytes < 1e6 => format!("{:.1} kB/s", bytes / 1e3),
        bytes => format!("{:.1} MB/s", bytes / 1e6),
    }
}

fn draw_members(state: &State, area: Rect, buffer: &mut Buffer) {
    let members = state.members();
    let selected = state.selected(&members);
    // Two lines of the border, and one of titles.
    let height = usize::from(area.height.saturating_sub(3));
    let first = selected.saturating_sub(height / 2).min(members.len().saturating_sub(height));
    let last = members.len().min(first + height);
    let shown = &members[first..last];

    let mut title = format!(" Members by {} ", state.sort.name());
    if !state.filter.is_empty() {
        title += &format!("matching \"{}\" ", sanitize(&state.filter));
    }
    let range = if shown.is_empty() { 0 } else { first + 1 };
    let mut block = Block::bordered()
        .title(title)
        .title(Line::from(format!(" {range} to {last} of {} ", members.len())).right_aligned());
    if let Some(member) = members.get(selected) {
        let detail = format!(" {} at {} ", member.id, sanitize(&member.address));
        block = block.title_bottom(fit(&detail, area.width.saturating_sub(2)));
    }
    let inner = block.inner(area);
    block.render(area, buffer);
    let names = shown.iter().map(|member| state.name(member)).collect::<Vec<_>>();
    draw_table(shown, &names, selected - first.min(selected), inner, buffer);
}

fn draw_table(
    members: &[&Member],
    names: &[String],
    selected: usize,
    area: Rect,
    buffer: &mut Buffer,
) {
    let widest = |texts: &mut dyn Iterator<Item = &String>, max: u16| {
        let widths = texts.map(|text| measure_text_width(text));
        (widths.max().unwrap_or(0) as u16).min(max).max(8)
    };
    // The agent itself has a mark of two columns.
    let name = widest(&mut names.iter(), area.width / 3) + 2;
    let address = match area.width {
        ..WIDE => 0,
        _ => widest(&mut members.iter().map(|member| &member.address), MAX_ADDRESS_WIDTH) + 1,
    };
    let widths = [name, 7, 5, 8, address];
    let rest = area.width.saturating_sub(widths.iter().sum::<u16>() + 5);
    let widths = widths.into_iter().chain([rest]).map(Constraint::Length);
    let row = |(index, member): (usize, &&Member)| {
        let mark = if member.is_self { " *" } else { "" };
        let style = color(&member.status);
        let style = if index == selected { style.add_modifier(Modifier::REVERSED) } else { style };
        Row::new([
            fit(&names[index], name - 2) + mark,
            member.status.clone(),
            format!("{:>5}", age(member.since_s)),
            format!("{:>8}", member.rtt_ms.map(millis).unwrap_or_default()),
            fit(&format!(" {}", sanitize(&member.address)), address),
            fit(&tags(&member.tags), rest),
        ])
        .style(style)
    };
    let address = if address > 0 { " ADDRESS" } else { "" };
    let titles = Row::new(["NAME", "STATUS", "SINCE", "     RTT", address, "TAGS"]).bold();
    let rows = members.iter().enumerate().map(row);
    Widget::render(Table::new(rows, widths).header(titles), area, buffer);
}

fn draw_events(state: &State, area: Rect, buffer: &mut Buffer) {
    let block = Block::bordered().title(" Events, newest first ");
    let inner = block.inner(area);
    block.render(area, buffer);
    let now = ZonedDateTime::now();
    let shown = || state.events.iter().take(inner.height.into());
    let has_dates = shown().any(|event| !is_today(event.time, &now));
    let line = |event: &Event| {
        let text = format!("{} {}", clock(event.time, has_dates, &now), headline(state, event));
        let style = match event.kind.as_str() {
            "member-failed" | "isolated" | "conflict" => color("dead"),
            "member-suspected" | "warning" | "lagged" | "accused" => color("suspect"),
            _ => Style::default(),
        };
        Line::styled(fit(&text, inner.width), style)
    };
    let lines: Vec<_> = shown().map(line).collect();
    let lines = if lines.is_empty() { vec!["no events yet".dim().into()] } else { lines };
    Paragraph::new(lines).render(inner, buffer);
}

/// Converts Unix milliseconds to the time zone of `now`.
fn local(time: u64, now: &ZonedDateTime) -> ZonedDateTime {
    let time = Timestamp::from_millisecond(time as i64).unwrap_or_default();
    time.to_zoned_datetime(now.time_zone().clone())
}

fn is_today(time: u64, now: &ZonedDateTime) -> bool {
    local(time, now).date() == now.date()
}

/// Formats an event's time in the local time zone.
fn clock(time: u64, has_date: bool, now: &ZonedDateTime) -> String {
    let form = if has_date { "%b %d %H:%M:%S" } else { "%H:%M:%S" };
    local(time, now).strftime(form).to_string()
}

/// Returns an event in a few words. The list of members has the rest.
fn headline(state: &State, event: &Event) -> String {
    let change = match event.kind.as_str() {
        "member-up" => "is up",
        "member-updated" => &after_name(event),
        "member-suspected" => "is suspect: a probe failed",
        "member-refuted" => "refuted the suspicion",
        "member-failed" => "is dead",
        "member-left" => "left",
        _ => return sanitize(&event.text),
    };
    let name = event.member.as_ref().map(|member| state.name(member));
    name.map_or_else(|| sanitize(&event.text), |name| format!("{name} {change}"))
}

/// Returns the text of an event about a member without the name at its start.
fn after_name(event: &Event) -> String {
    let rest = event.member.as_ref().and_then(|member| event.text.strip_prefix(&member.name));
    sanitize(rest.unwrap_or(&event.text).trim_start())
}

fn draw_footer(state: &State, area: Rect, buffer: &mut Buffer) {
    let line = match (&state.poll_error, &state.focus) {
        (Some(error), _) => fit(&format!(" {error}"), area.width).red().bold(),
        (None, Focus::Filter) => {
            format!(" filter: {}▏  Enter keeps it, Esc clears it", state.filter).into()
        }
        (None, _) => " ↑↓ select   w why   s sort   / filter   ? help   q quit".dim(),
    };
    Line::from(line).render(area, buffer);
}

/// Draws a centred dialog.
fn draw_box(title: &str, text: &str, area: Rect, buffer: &mut Buffer) {
    let widest = text.lines().map(measure_text_width).max().unwrap_or(0) as u16;
    let width = (widest + 4).clamp(30, 76).min(area.width);
    let room = usize::from(width.saturating_sub(4).max(1));
    // Words that move to the next line may need one line more.
    let lines = text.lines().map(|line| match measure_text_width(line) {
        len if len <= room => 1,
        len => len / room + 2,
    });
    let height = (lines.sum::<usize>() as u16 + 2).min(area.height);
    let area = area.centered(Constraint::Length(width), Constraint::Length(height));
    Clear.render(area, buffer);
    let block = Block::bordered().title(format!(" {title} ")).title_bottom(" press any key ");
    let block = block.padding(ratatui::widgets::Padding::horizontal(1));
    Paragraph::new(text).wrap(Wrap { trim: false }).block(block).render(area, buffer);
}

/// Truncates text to a width, with an ellipsis.
fn fit(text: &str, width: u16) -> String {
    truncate_str(text, width.into(), "…").into_owned()
}

fn color(status: &str) -> Style {
    match status {
        "up" => Style::default(),
        "suspect" | "leaving" => Color::Yellow.into(),
        "dead" => Color::Red.into(),
        _ => Style::default().add_modifier(Modifier::DIM),
    }
}

#[cfg(test)]
mod tests;
