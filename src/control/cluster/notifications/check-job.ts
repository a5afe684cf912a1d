import { assert, type Instant, sanitizeLine } from '../../../base/index.ts';
import {
  type ClusterProblem,
  coversStack,
  type Destination,
  type Notification,
  type NotificationEvent,
  newId,
  type Timestamp,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { timeOfDay } from '../../runtime/write-context.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { deliveryProblemKey, destinationKeys, MAX_DESTINATIONS } from './destinations.ts';

export const CHECK_INTERVAL_MS = 5_000;
/** A problem must have lasted this long before its start is sent, and must have been gone this long before its end is. */
const HOLD_MS = 30_000;
/** The longest time for which a change that could be sent waits for the rest of its burst. */
const MAX_GROUP_WAIT_MS = 90_000;
/** After a longer pause, such as another manager's term as the leader, what happened in between is unknown. */
const MAX_PAUSE_MS = 60_000;

/** These limits keep a destination far below the size limit of a transaction. */
export const MAX_OPEN_PROBLEMS = 500;
/** Problems outside stacks may exceed that limit by this number, so that the users of stacks cannot hide a node failure. */
const RESERVED_PROBLEMS = 200;
export const MAX_EVENTS = 100;
const MAX_FAILURES = 200;
const MAX_MESSAGE_CHARACTERS = 300;
/** The stack of a service is a label, which can be far longer than the name of any real stack. */
const MAX_STACK_CHARACTERS = 64;
const MAX_KEY_CHARACTERS = 400;

export interface ObservedProblem extends ClusterProblem {
  /** Replaces `HOLD_MS` for a state that is normal for a while, such as a task that is starting. */
  readonly holdMs?: number;
}

export interface Findings {
  /** What makes the cluster degraded, most important first. */
  readonly problems: readonly ObservedProblem[];
  /** The failovers, and then the failed deployments that the cluster still knows about, newest first. */
  readonly failures: ReadonlyArray<ClusterProblem & { readonly At: Timestamp; readonly Type?: 'failover' }>;
}

export type ReadFindings = (signal: AbortSignal) => Promise<Findings>;

/** A difference between the cluster and what has been reported to a destination. */
interface Change {
  readonly event: NotificationEvent;
  /** The store time since which the difference has existed without interruption. */
  readonly since: Instant;
  /** How long it must exist before it is sent. */
  readonly holdMs: number;
}

/** What the leader remembers about a destination. It is not stored, so a new leader only starts the delays again. */
interface Memory {
  readonly version: number;
  readonly observedAt: Instant;
  /** By the keys of their events. */
  readonly changes: ReadonlyMap<string, Change>;
  /** The store time since which a change has waited for the rest of its burst. */
  readonly waitingSince: Instant | undefined;
}

/** Creates the job that queues a notification for a destination when problems start or end, or a deployment fails. */
export function problemCheckJob(read: ReadFindings): LeaderJob<{ readonly version: number }, Findings> {
  const memories = new Map<string, Memory>();
  return {
    name: 'notification-check',
    timeoutMs: MAX_PAUSE_MS,
    backoff: { initialMs: 1_000, maxMs: CHECK_INTERVAL_MS },
    // All destinations are due at the same time, and they share one reading.
    concurrency: MAX_DESTINATIONS,
    ...destinationKeys,
    input(view, id) {
      const destination = view.get('destination', id);
      if (destination === undefined || destination.Spec.Format === 'heartbeat') return void memories.delete(id);
      return { version: destination.Version.Index };
    },
    dueAt: (_view, _id, lastSuccessAt) =>
      lastSuccessAt === undefined ? 0 : (Math.floor(lastSuccessAt / CHECK_INTERVAL_MS) + 1) * CHECK_INTERVAL_MS,
    perform: (_input, signal) => read(signal),
    record(view, id, outcome, { now, random }) {
      if (outcome.kind === 'failed') return undefined;
      const destination = view.get('destination', id);
      assert(destination !== undefined, 'a key with an input is a destination', { id });
      const version = destination.Version.Index;
      const known = memories.get(id);
      const memory = known?.version === version && now - known.observedAt <= MAX_PAUSE_MS ? known : undefined;

      const findings = findingsFor(destination, outcome.result);
      const changes = findChanges(view, destination, findings, memory?.changes ?? new Map(), now);
      const isDue = ({ since, holdMs }: Change) => now - since >= holdMs;
      const due = [...changes.values()].filter(isDue);
      const isBurstGrowing = [...changes.values()].some((change) => !isDue(change) && change.holdMs <= HOLD_MS);
      const waitingSince = memory?.waitingSince ?? now;
      const waits = due.length > 0 && isBurstGrowing && now - waitingSince < MAX_GROUP_WAIT_MS;
      // The changes stay in the memory until the store has them, because the write may fail.
      memories.set(id, { version, observedAt: now, changes, waitingSince: waits ? waitingSince : undefined });
      if (due.length === 0 || waits) return undefined;

      const events = due.map(({ event }) => event);
      return putIfUnchanged('destination', withEvents(destination, events, findings, newId(random)));
    },
  };
}

/** Selects what concerns a destination, within the limits of what it can store. */
function findingsFor({ Spec, UpdatedAt, Internal }: Destination, { problems, failures }: Findings): Findings {
  const ownFailure = deliveryProblemKey(Spec.Name);
  const covered = problems.filter(({ Key, Stack }) => coversStack(Spec, Stack) && Key !== ownFailure);
  const recent = failures.filter(
    ({ At, Stack }) => coversStack(Spec, Stack) && Date.parse(At) >= Date.parse(UpdatedAt),
  );
  return {
    problems: withinLimit(covered.map(shortened), Internal.Open),
    failures: recent.slice(0, MAX_FAILURES).map(shortened),
  };
}

/** Replaces the problems beyond the limit with one that counts them. An open problem is never dropped, which would end it. */
function withinLimit(
  problems: readonly ObservedProblem[],
  open: readonly ClusterProblem[],
): readonly ObservedProblem[] {
  const openKeys = new Set(open.map(({ Key }) => Key));
  let capacity = MAX_OPEN_PROBLEMS - openKeys.size;
  const kept: ObservedProblem[] = [];
  let excess = 0;
  for (const problem of problems) {
    if (openKeys.has(problem.Key)) kept.push(problem);
    else if (capacity > (problem.Stack === undefined ? -RESERVED_PROBLEMS : 0)) {
      kept.push(problem);
      capacity--;
    } else if (problem.holdMs === undefined) excess++;
  }
  if (excess === 0) return kept;
  return [{ Key: 'overflow', Message: `${excess} further problems are not reported one by one` }, ...kept];
}

/** Compares the findings with what has been reported to the destination. A change that is no longer found is forgotten. */
function findChanges(
  view: View,
  { Internal: { Open, ReportedFailures } }: Destination,
  { problems, failures }: Findings,
  earlier: Memory['changes'],
  now: Instant,
): Map<string, Change> {
  const changes = new Map<string, Change>();
  const add = (subject: ClusterProblem, holdMs: number, fields: Pick<NotificationEvent, 'Type' | 'StartedAt'>) => {
    const { Key, Message, Stack } = subject;
    const before = earlier.get(Key);
    const since = before?.event.Type === fields.Type ? before.since : now;
    const event = { ...fields, Key, Message, ...(Stack && { Stack }), Time: timeOfDay(view, since) };
    changes.set(Key, { event, since, holdMs });
  };
  const openKeys = new Set(Open.map(({ Key }) => Key));
  for (const problem of problems)
    if (!openKeys.has(problem.Key)) add(problem, problem.holdMs ?? HOLD_MS, { Type: 'problem-started' });

  // The next deployment can erase a failure while it still waits for its burst.
  const waiting = [...earlier.values()].flatMap(({ event }) => (isFailure(event) ? event : []));
  for (const failure of [...waiting, ...failures])
    if (!ReportedFailures.includes(failure.Key)) add(failure, 0, { Type: failure.Type ?? 'deployment-failed' });

  const currentKeys = new Set(problems.map(({ Key }) => Key));
  for (const problem of Open)
    if (!currentKeys.has(problem.Key)) add(problem, HOLD_MS, { Type: 'problem-ended', StartedAt: problem.StartedAt });
  return changes;
}

/** Unlike a problem, a failure is reported once, and has no end. */
const isFailure = ({ Type }: NotificationEvent) => Type === 'deployment-failed' || Type === 'failover';

function shortened<Problem extends ClusterProblem>(problem: Problem): Problem {
  const { Key, Message, Stack } = problem;
  return {
    ...problem,
    Key: shorten(Key, MAX_KEY_CHARACTERS),
    Message: shorten(Message, MAX_MESSAGE_CHARACTERS),
    ...(Stack !== undefined && { Stack: shorten(Stack, MAX_STACK_CHARACTERS) }),
  };
}

function shorten(text: string, limit: number): string {
  // The cut may split a surrogate pair.
  const start = sanitizeLine(text.slice(0, limit)).toWellFormed();
  return text.length > limit ? `${start}...` : start;
}

/** Queues the events and records them as reported. Because this is one write, no leader can queue them twice or lose them. */
function withEvents(
  destination: Destination,
  events: readonly NotificationEvent[],
  { failures }: Findings,
  id: string,
): Destination {
  const { Internal } = destination;
  const ofType = (type: NotificationEvent['Type']) => events.filter(({ Type }) => Type === type);
  const endedKeys = new Set(ofType('problem-ended').map(({ Key }) => Key));
  const started = ofType('problem-started').map(({ Type: _, Time, ...problem }) => ({ ...problem, StartedAt: Time }));
  const Open = [...Internal.Open.filter(({ Key }) => !endedKeys.has(Key)), ...started];
  // A failure has no hold time, so each listed one is either among the events or was reported earlier.
  const ReportedFailures = [...new Set([...failures, ...events.filter(isFailure)].map(({ Key }) => Key))];

  const [sending, collecting] = Internal.Outbox;
  const all = [...(collecting?.Events ?? []), ...events];
  const queued: Notification = {
    ID: id,
    Events: all.slice(0, MAX_EVENTS),
    OmittedEvents: (collecting?.OmittedEvents ?? 0) + Math.max(0, all.length - MAX_EVENTS),
    OpenProblems: Open.length,
  };
  const Outbox = sending === undefined ? [queued] : [sending, queued];
  return { ...destination, Internal: { ...Internal, Open, ReportedFailures, Outbox } };
}
