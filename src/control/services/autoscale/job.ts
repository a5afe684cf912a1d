import { assert, formatMs, type Instant } from '../../../base/index.ts';
import {
  type AutoscalePolicy,
  type AutoscaleState,
  autoscalePolicy,
  clockOffsetMs,
  desiredReplicas,
  isAutoscaled,
  type NodeId,
  type Service,
  type Task,
  USAGE_INTERVAL_MS,
  withAutoscaledReplicas,
  withDecision,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { isAssigned, isKnownToRun, isLive, isRolling } from '../../replicas/tasks/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { nextReplicas, type Observation, recommend, type Usage } from './recommend.ts';

/**
 * The latest usage of the tasks of one node, by task ID. The ID of the node gives what its machine has left. Only that
 * has `disk`, which is about how many bytes its fullest file system can spare.
 */
export type TaskUsage = Pick<ReadonlyMap<string, Usage & { readonly disk?: number }>, 'get'>;

/** Returns the latest samples of nodes. A node that does not respond is left out. */
export type UsageReader = (nodes: readonly NodeId[], signal: AbortSignal) => Promise<ReadonlyMap<string, TaskUsage>>;

/** Nodes take their samples at multiples of `USAGE_INTERVAL_MS`. All of them should have finished after this delay. */
const SAMPLE_DELAY_MS = 2_100;
/** The latest sample of a task that has run for this long does not include its start. */
const WARM_UP_MS = 2 * USAGE_INTERVAL_MS;
/** After a longer pause, such as another manager's term as the leader, the load in between is unknown. */
const MAX_PAUSE_MS = 3 * USAGE_INTERVAL_MS;
/** Tasks that report nothing for this long appear in the status. */
const NO_SAMPLES_MS = 60_000;

/** What the leader remembers about a service. It is not stored, so a new leader waits a full window before it shrinks one. */
interface Memory {
  /** The count and the version that the rest applies to. Any other starts the window again. */
  readonly replicas: number;
  readonly version: number;
  /** The recommendations within the window that no later one has reached, oldest and highest first. */
  peaks: { readonly at: Instant; readonly replicas: number }[];
  observedAt: Instant;
  /** The last time at which the service had a sample, or had no task that should have one. */
  measuredAt: Instant;
}

/** Creates the job that sets the replica count of each autoscaled service, once for each sample. */
export function autoscaleJob(
  readUsage: UsageReader,
): LeaderJob<{ readonly nodes: readonly NodeId[] }, ReadonlyMap<string, TaskUsage>> {
  const memories = new Map<string, Memory>();
  return {
    name: 'autoscale',
    timeoutMs: USAGE_INTERVAL_MS,
    backoff: { initialMs: 1_000, maxMs: USAGE_INTERVAL_MS },
    // The attempts only wait for queries that they share.
    concurrency: 1_000,
    keys: (view) => Array.from(view.find('service', 'has', 'autoscale'), ({ ID }) => ID),
    changedKeys: ({ changes }) =>
      changes.flatMap((changed) => {
        if (changed.table !== 'service') return [];
        return [changed.before, changed.after].some((service) => service && isAutoscaled(service.Spec))
          ? changed.id
          : [];
      }),
    input(view, id) {
      const service = view.get('service', id);
      if (service === undefined || !isAutoscaled(service.Spec)) return void memories.delete(id);
      const nodes = new Set<NodeId>();
      for (const task of view.tasksOfService(service.ID))
        if (task.NodeID !== undefined && isLive(task) && isKnownToRun(view, task)) nodes.add(task.NodeID);
      return { nodes: [...nodes].sort() };
    },
    dueAt(view, _id, lastSuccessAt) {
      if (lastSuccessAt === undefined) return Number.NEGATIVE_INFINITY;
      const phase = SAMPLE_DELAY_MS - clockOffsetMs(view);
      return (Math.floor((lastSuccessAt - phase) / USAGE_INTERVAL_MS) + 1) * USAGE_INTERVAL_MS + phase;
    },
    perform: ({ nodes }, signal) => readUsage(nodes, signal),
    record(view, id, outcome, { now }) {
      const service = view.get('service', id);
      const policy = service && autoscalePolicy(service.Spec);
      assert(service !== undefined && policy !== undefined, 'a key with an input is an autoscaled service', { id });
      const memory = memoryOf(service, memories.get(id), now);
      memories.set(id, memory);
      return decide(view, service, policy, outcome.kind === 'succeeded' ? outcome.result : new Map(), memory, now);
    },
  };
}

function memoryOf(service: Service, known: Memory | undefined, now: Instant): Memory {
  const [replicas, version] = [desiredReplicas(service.Spec), service.Version.Index];
  if (known?.replicas === replicas && known.version === version && now - known.observedAt <= MAX_PAUSE_MS) return known;
  return { replicas, version, peaks: [{ at: now, replicas }], observedAt: now, measuredAt: now };
}

/** Updates the memory, and returns the write for a new count or obstacle. Repeating it with the same usage is harmless. */
function decide(
  view: View,
  service: Service,
  policy: AutoscalePolicy,
  usage: ReadonlyMap<string, TaskUsage>,
  memory: Memory,
  now: Instant,
): Transaction | undefined {
  const { replicas } = memory;
  const { Autoscale } = service.Internal;
  // The same sample must not cause a second step.
  const timeOfDay = Math.floor(now + clockOffsetMs(view));
  const lastDecisionAt = Autoscale?.Decisions.at(-1)?.At ?? Number.NEGATIVE_INFINITY;
  if (Math.abs(timeOfDay - lastDecisionAt) < USAGE_INTERVAL_MS / 2) return undefined;
  const { expectsSamples, ...observation } = observe(view, service, usage, now);
  const recommendation = recommend(policy, observation);
  // The usage of two versions says little about either, and removing replicas could remove the ones being monitored.
  const mayShrink = !isRolling(service) || service.Internal.Canary?.IsWaiting === true;
  const { Canary } = service.Internal;
  const canaryMinimum = Canary === undefined ? 0 : Math.min(replicas, Canary.Slots.length + 1);
  const wanted = Math.max(recommendation?.replicas ?? replicas, mayShrink ? canaryMinimum : replicas);
  const earlier = memory.peaks.filter((peak) => peak.at > now - policy.windowMs && peak.replicas > wanted);
  memory.peaks = [...earlier, { at: now, replicas: wanted }];
  memory.observedAt = now;
  if (recommendation !== undefined || !expectsSamples) memory.measuredAt = now;

  const peak = earlier[0]?.replicas ?? wanted;
  const next = nextReplicas(policy, replicas, wanted, peak);
  let Obstacle: AutoscaleState['Obstacle'];
  if (now - memory.measuredAt >= NO_SAMPLES_MS) Obstacle = 'no-samples';
  else if (recommendation === undefined && expectsSamples) Obstacle = Autoscale?.Obstacle;
  else if (next === policy.max && peak > policy.max) Obstacle = 'max';
  if (next === replicas && Obstacle === Autoscale?.Obstacle) return undefined;

  let state: AutoscaleState = { Decisions: Autoscale?.Decisions ?? [], ...(Obstacle && { Obstacle }) };
  if (next !== replicas) {
    const suffix = next < replicas ? `; the load has been low for ${formatMs(policy.windowMs)}` : '';
    const Reason = `${recommendation?.reason ?? 'of its bounds'}${suffix}`;
    state = withDecision(state, { At: timeOfDay, From: replicas, To: next, Reason });
  }
  const Spec = withAutoscaledReplicas(service.Spec, next);
  return putIfUnchanged('service', { ...service, Spec, Internal: { ...service.Internal, Autoscale: state } });
}

function observe(
  view: View,
  service: Service,
  usage: ReadonlyMap<string, TaskUsage>,
  now: Instant,
): Observation & { readonly expectsSamples: boolean } {
  const replicas = desiredReplicas(service.Spec);
  const live = [...view.tasksOfService(service.ID)].filter(isLive);
  const isWarm = (task: Task) => isKnownToRun(view, task) && now - task.Internal.AppliedAt >= WARM_UP_MS;
  const samples: Usage[] = [];
  let unplaced = 0;
  // A slot has two live tasks during a start-first update.
  for (const slot of Map.groupBy(live, ({ Slot }) => Slot).values()) {
    // A node can only report on its own tasks.
    const [sample] = slot.filter(isWarm).flatMap((task) => usage.get(task.NodeID ?? '')?.get(task.ID) ?? []);
    if (sample !== undefined) samples.push(sample);
    else if (!slot.some(isAssigned)) unplaced++;
  }
  const unmeasured = Math.max(0, replicas - samples.length - unplaced);
  return { replicas, samples, unmeasured, expectsSamples: live.some(isWarm) };
}
