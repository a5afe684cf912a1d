/**
 * Turns a notification into the body and the headers of a request. The messages of events are untrusted, so each format
 * puts them where its receiver interprets no markup and no mention, and never into a header.
 */
import { plural, sanitizeLine, unreachable } from '../../base/index.ts';
import type { Delivery } from '../../control/index.ts';
import { commandOf, isOutage, type Notification, type NotificationEvent } from '../../model/index.ts';

export interface WebhookRequest {
  readonly method: 'GET' | 'POST';
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/**
 * The capacity for event lines, in bytes. Slack accepts 3,000 characters in a block, Discord 2,000 in a message, and ntfy
 * 4,096 bytes. The rest is left for the title and the last lines.
 */
const LINE_BYTES = { slack: 2_700, discord: 1_600, ntfy: 3_700, json: 3_700 };
/** An event that is older than this when it is sent shows its time. */
const LATE_MS = 10 * 60_000;
/** The flag of a Discord message that turns off link previews. */
const SUPPRESS_EMBEDS = 4;

type EventKind = NotificationEvent['Type'] | 'outage-started';

function kindOf(event: NotificationEvent): EventKind {
  return event.Type === 'problem-started' && isOutage(event) ? 'outage-started' : event.Type;
}

const labels: Readonly<Record<EventKind, string>> = {
  'outage-started': 'OUTAGE',
  'problem-started': 'PROBLEM',
  'problem-ended': 'RESOLVED',
  'deployment-failed': 'FAILED',
  failover: 'FAILOVER',
  test: 'TEST',
};

/** @param now The time of day in milliseconds. */
export function formatDelivery(
  { format, clusterId, clusterName, notification }: Delivery,
  now: number,
): WebhookRequest {
  if (format === 'heartbeat' || notification === undefined) return { method: 'GET', headers: {}, body: '' };
  // The title has only counts and a name that the API has validated.
  const title = `${clusterName}: ${summarize(notification)}`;
  const listEvents = (quote = (line: string) => line) => listLines(notification, now, LINE_BYTES[format], quote);
  switch (format) {
    case 'json':
      return postJson({ ClusterID: clusterId, Title: title, Text: listEvents(), ...notification });
    case 'slack': {
      const section = (text: string) => ({ type: 'section', text: { type: 'plain_text', text, emoji: false } });
      const blocks = [section(title), section(listEvents(escapeForSlack))];
      return postJson({ text: title, blocks, unfurl_links: false, unfurl_media: false });
    }
    case 'discord': {
      // Only a backtick can end a code block.
      const content = `${title}\n\`\`\`text\n${listEvents((line) => line.replaceAll('`', "'"))}\n\`\`\``;
      return postJson({ content, allowed_mentions: { parse: [] }, flags: SUPPRESS_EMBEDS });
    }
    case 'ntfy': {
      const headers = { 'content-type': 'text/plain; charset=utf-8', title, ...ntfyUrgency(notification) };
      return { method: 'POST', headers, body: listEvents() };
    }
    default:
      return unreachable(format);
  }
}

function ntfyUrgency({ Events }: Notification): { priority: string; tags: string } {
  const kinds = new Set(Events.map(kindOf));
  if (kinds.has('outage-started')) return { priority: 'urgent', tags: 'rotating_light' };
  if (kinds.has('problem-started') || kinds.has('deployment-failed') || kinds.has('failover'))
    return { priority: 'high', tags: 'warning' };
  return { priority: 'default', tags: 'white_check_mark' };
}

function postJson(document: object): WebhookRequest {
  return { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(document) };
}

/** Slack writes mentions and links in angle brackets. */
function escapeForSlack(line: string): string {
  return line.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}

function summarize({ Events, OmittedEvents }: Notification): string {
  const byType = Map.groupBy(Events, kindOf);
  if (byType.has('test')) return 'test message';
  const part = (type: EventKind, noun: string, verb: string) => {
    const events = byType.get(type);
    return events === undefined ? [] : [`${plural(events.length, noun)} ${verb}`];
  };
  return [
    ...part('outage-started', 'outage', 'started'),
    ...part('problem-started', 'problem', 'started'),
    ...part('deployment-failed', 'deployment', 'failed'),
    ...part('failover', 'failover', 'happened'),
    ...part('problem-ended', 'problem', 'ended'),
    ...(OmittedEvents > 0 ? [plural(OmittedEvents, 'further change')] : []),
  ].join(', ');
}

/** Lists as many events as fit in `limitBytes`, one on each line, and then says what is left. */
function listLines(notification: Notification, now: number, limitBytes: number, quote: (line: string) => string) {
  const { Events, OmittedEvents, OpenProblems } = notification;
  const lines: string[] = [];
  let bytes = 0;
  for (const event of Events) {
    const line = quote(sanitizeLine(describeEvent(event, now)));
    bytes += Buffer.byteLength(line) + 1;
    if (bytes > limitBytes) break;
    lines.push(line);
  }
  const unlisted = Events.length - lines.length + OmittedEvents;
  if (unlisted > 0) lines.push(`... and ${unlisted} more`);
  if (OpenProblems > 0)
    lines.push(`Open problems: ${OpenProblems}. For details, run: ${commandOf({ Kind: 'show-status' })}`);
  else if (Events.some(({ Type }) => Type === 'problem-ended')) lines.push('No problem is open.');
  return lines.join('\n');
}

function describeEvent(event: NotificationEvent, now: number): string {
  const { Message, Time, StartedAt } = event;
  const isLate = now - Date.parse(Time) > LATE_MS;
  const when = isLate ? ` at ${Time.slice(0, 10)} ${Time.slice(11, 16)} UTC` : '';
  const duration = StartedAt === undefined ? '' : ` after ${formatDuration(Date.parse(Time) - Date.parse(StartedAt))}`;
  return `${labels[kindOf(event)]}${when}${duration}: ${Message}`;
}

function formatDuration(durationMs: number): string {
  const minutes = Math.max(1, Math.round(durationMs / 60_000));
  return minutes < 120 ? `${minutes} min` : `${Math.round(minutes / 60)} h`;
}
