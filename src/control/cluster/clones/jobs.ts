/** The I/O of clones on the leader: finding their backups and their nodes, and running the checks of a drill. */
import { formatShellArgument, type Instant, messageOf, plainMessageOf, RucheError } from '../../../base/index.ts';
import {
  type BackupSnapshot,
  type Clone,
  type CloneResult,
  type CloneState,
  type NodeId,
  nameInCopy,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { findPrimary } from '../../replicas/tasks/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import type { TaskUsage, UsageReader } from '../../services/autoscale/index.ts';
import { FAILURE_LOG_LINES, storedLogLine } from '../../stacks/deployment/index.ts';
import { checkOf, planDrill } from './drill-plan.ts';
import { candidateNodes, placeClone } from './placement.ts';
import { cloneEnd, withStatus } from './records.ts';
import { planOf, stageOf } from './stages.ts';
import { describeFailure, firstFailureOf, nextStage, withResults } from './verdict.ts';

const MINUTE_MS = 60_000;
/** A repository can be locked or unreachable for a moment. */
const LISTING_ATTEMPTS = 3;
const MAX_RECONNECT_WAIT_MS = MINUTE_MS;
/** The output of a check is untrusted, so only its end is kept. */
const MAX_OUTPUT_CHARACTERS = 16_384;
const STATUS_PREFIX = 'ruche-check-status=';

export interface CloneIo {
  /** Lists the snapshots of the cluster's repository. */
  listBackups(signal: AbortSignal): Promise<readonly BackupSnapshot[]>;
  /** Yields the standard output of a shell command in a container, and throws unless it succeeds. */
  runCommand(nodeId: NodeId, request: Command, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Returns a monotonic time in milliseconds. */
  now(): number;
}

interface Command {
  readonly containerId: string;
  readonly command: string;
}

/** The parts of a leader job that handles each clone in one state. */
interface CloneStep<Input, Result> extends Pick<LeaderJob<Input, Result>, 'name' | 'timeoutMs' | 'perform'> {
  /** Returns `undefined` for a clone that another job handles. */
  input(view: View, clone: Clone): Input | undefined;
  record(view: View, clone: Clone, outcome: JobOutcome<Result>, now: Instant): Transaction | undefined;
}

export function cloneJob<Input, Result>(state: CloneState, step: CloneStep<Input, Result>): LeaderJob<Input, Result> {
  const find = (view: View, id: string) => {
    const clone = view.get('clone', id);
    return clone?.Status.State === state ? clone : undefined;
  };
  return {
    ...step,
    backoff: { initialMs: 1_000, maxMs: 10_000 },
    concurrency: 8,
    keys: (view) => Array.from(view.list('clone'), ({ ID }) => ID),
    changedKeys: ({ changes }) => changes.flatMap(({ table, id }) => (table === 'clone' ? id : [])),
    dueAt: () => 0,
    input(view, id) {
      const clone = find(view, id);
      return clone && step.input(view, clone);
    },
    record(view, id, outcome, { now }) {
      const clone = find(view, id);
      return clone && step.record(view, clone, outcome, now);
    },
  };
}

interface Survey {
  readonly usage: ReadonlyMap<string, TaskUsage>;
  readonly backups: readonly BackupSnapshot[];
}

/** Gives a requested clone its nodes, and a drill also its plan. */
export function cloneAdmissionJob(io: CloneIo, readUsage: UsageReader): LeaderJob {
  return cloneJob<{ nodes: NodeId[]; isDrill: boolean }, Survey>('requested', {
    name: 'clone-admission',
    timeoutMs: 10 * MINUTE_MS,
    input: (view, clone) => ({ nodes: candidateNodes(view, clone), isDrill: clone.Spec.Purpose === 'drill' }),
    async perform({ nodes, isDrill }, signal) {
      const backups = isDrill ? await io.listBackups(signal) : [];
      return { backups, usage: await readUsage(nodes, signal) };
    },
    record(view, clone, outcome, now) {
      if (outcome.kind === 'succeeded') return admit(view, clone, outcome.result, now);
      if (outcome.failures < LISTING_ATTEMPTS) return undefined;
      const isDrill = clone.Spec.Purpose === 'drill';
      return cloneEnd(clone, isDrill ? 'failed' : 'canceled', messageOf(outcome.error), now);
    },
  });
}

/** Returns `undefined` to repeat the survey. */
function admit(view: View, requested: Clone, { usage, backups }: Survey, now: Instant): Transaction | undefined {
  // After an election, nodes are in the state `unknown` until they reconnect. That must not count as a lack of capacity.
  const isReconnecting = [...view.list('node')].some(({ Status }) => Status.State === 'unknown');
  if (isReconnecting && now < requested.Status.StartedAt + MAX_RECONNECT_WAIT_MS) return undefined;
  let clone = requested;
  try {
    if (clone.Spec.Purpose === 'drill') {
      const { plan: Plan, notes: Notes } = planDrill(view, clone.Spec, backups);
      const Snapshots = Plan.Stages.flatMap((stage) => stage.Snapshots);
      clone = withStatus({ ...clone, Internal: { ...clone.Internal, Plan } }, { Snapshots, Notes });
    }
    const Nodes = placeClone(view, clone, planOf(clone), usage);
    const placed = { ...clone, Internal: { ...clone.Internal, Nodes } };
    return putIfUnchanged('clone', withStatus(placed, { State: 'preparing' }));
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    return cloneEnd(clone, error.code === 'backup-unusable' ? 'failed' : 'inconclusive', plainMessageOf(error), now);
  }
}

interface Check extends Pick<CloneResult, 'Service' | 'Stage'> {
  /** It is absent if the service has stopped since its deployment. */
  readonly target?: Command & { readonly nodeId: NodeId };
}

/** Runs the commands in the label `ruche.backup.check` after each stage of a drill. */
export function drillCheckJob(io: CloneIo): LeaderJob {
  return cloneJob<Check[], CloneResult[]>('checking', {
    name: 'drill-checks',
    timeoutMs: 60 * MINUTE_MS,
    input: (view, clone) => (clone.Spec.Purpose === 'drill' ? checksOf(view, clone) : undefined),
    perform: (checks, signal) => Array.fromAsync(checks, (check) => runCheck(io, check, signal)),
    record(_view, stored, outcome, now) {
      if (outcome.kind === 'failed')
        return cloneEnd(stored, 'failed', `a check could not finish: ${messageOf(outcome.error)}`, now);
      const clone = withResults(stored, outcome.result);
      const failure = firstFailureOf(clone);
      if (failure !== undefined) return cloneEnd(clone, 'failed', describeFailure(failure), now);
      const isLast = clone.Status.Stage === planOf(clone).Stages.length - 1;
      return isLast ? cloneEnd(clone, 'passed', undefined, now) : nextStage(clone);
    },
  });
}

function checksOf(view: View, clone: Clone): Check[] {
  const { Kind: Stage, Services } = stageOf(clone);
  return Services.flatMap(({ Origin: Service, Spec }) => {
    const command = checkOf(Spec);
    if (command === undefined) return [];
    const [service] = view.byName('service', nameInCopy(clone.Spec.Name, clone.Spec.Stack, Service));
    const running = service && [...view.tasksOfService(service.ID)].find(({ Status }) => Status.State === 'running');
    const task = (service && findPrimary(view, service.ID)) ?? running;
    const containerId = task?.Status.ContainerStatus?.ContainerID;
    if (task?.NodeID === undefined || !containerId) return { Service, Stage };
    return { Service, Stage, target: { nodeId: task.NodeID, containerId, command } };
  });
}

async function runCheck(io: CloneIo, { Service, Stage, target }: Check, signal: AbortSignal): Promise<CloneResult> {
  const subject = { Service, Kind: 'check', Stage } as const;
  if (target === undefined) return { ...subject, Failure: 'the service is no longer running', Output: [] };
  const command = wrapCheck(target.command);
  const startedAt = io.now();
  const decoder = new TextDecoder();
  let text = '';
  for await (const chunk of io.runCommand(target.nodeId, { containerId: target.containerId, command }, signal))
    text = (text + decoder.decode(chunk, { stream: true })).slice(-MAX_OUTPUT_CHARACTERS);
  return { ...subject, DurationMs: Math.round(io.now() - startedAt), ...parseCheckOutput(text) };
}

/** The wrapper always succeeds and prints the exit status last, because a node drops the output of a command that fails. */
export function wrapCheck(command: string): string {
  return `set +e; (set -e; eval ${formatShellArgument(command)}) 2>&1; printf '\\n${STATUS_PREFIX}%s\\n' "$?"`;
}

/** A background process of the check can still write after the wrapper, so the status need not be the last line. */
export function parseCheckOutput(text: string): Pick<CloneResult, 'Failure' | 'Output'> {
  const lines = text.split('\n');
  const status = lines.findLast((line) => line.startsWith(STATUS_PREFIX))?.slice(STATUS_PREFIX.length);
  const written = lines.filter((line) => !line.startsWith(STATUS_PREFIX));
  const Output = written.map(storedLogLine).filter(Boolean).slice(-FAILURE_LOG_LINES);
  if (status === undefined) return { Failure: 'its exit status is unknown', Output };
  return status === '0' ? { Output } : { Failure: storedLogLine(`it exited with code ${status}`), Output };
}
