import {
  type ContainerId,
  compareStates,
  type NodeId,
  type Task,
  type TaskStatus,
  timestamp,
} from '../../../src/model/index.ts';
import type { Change, Transaction, View } from '../../../src/store/index.ts';

/** The images that were present on the recording hosts, which had no registry. */
const images = new Set(['busybox:latest', 'alpine:latest']);

/** The simulated behavior of a container, inferred from the commands that the recording uses. */
type Script = 'runs' | 'fails' | 'completes';

/**
 * Simulates a node without running containers. Returns a transaction that advances each of its tasks to the next
 * status.
 */
export function nodeStep(view: View, node: NodeId, now: number): Transaction | undefined {
  const changes: Change[] = [];
  for (const task of view.tasksOfNode(node)) {
    const { Preparation } = task.Internal;
    // This stands in for the leader job that has a node fetch the image of a task's replacement.
    if (Preparation?.State === 'fetching') {
      const Internal = { ...task.Internal, Preparation: { ...Preparation, State: 'done' as const } };
      changes.push({ kind: 'put', table: 'task', object: { ...task, Internal } });
      continue;
    }
    const status = nextStatus(view, task, now);
    if (status === undefined) continue;
    const object = { ...task, Status: status, Internal: { ...task.Internal, AppliedAt: view.storeTime } };
    changes.push({ kind: 'put', table: 'task', object });
  }
  if (changes.length === 0) return undefined;
  const preconditions = changes.flatMap((change) =>
    change.kind === 'put' && change.table === 'task'
      ? [
          {
            kind: 'revision' as const,
            table: 'task' as const,
            id: change.object.ID,
            revision: change.object.Internal.Revision,
          },
        ]
      : [],
  );
  return { preconditions, changes };
}

/** The output of the `logger` service in the recording. */
export const loggerOutput = [
  { stream: 'stdout', text: 'out1\n' },
  { stream: 'stderr', text: 'err1\n' },
  { stream: 'stdout', text: 'out2\n' },
] as const;

function nextStatus(view: View, task: Task, now: number): TaskStatus | undefined {
  const { State } = task.Status;
  if (compareStates(State, 'running') > 0) return undefined;
  const withStatus = (
    state: TaskStatus['State'],
    Message: string,
    overrides: Partial<TaskStatus> = {},
  ): TaskStatus => ({
    ...task.Status,
    Timestamp: timestamp(now),
    State: state,
    Message,
    ...overrides,
  });
  if (compareStates(task.DesiredState, 'complete') > 0) return withStatus('shutdown', 'shutdown');
  const {
    Image = '',
    Command = [],
    Mounts = [],
  } = view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec.ContainerSpec ?? {};
  if (compareStates(State, 'ready') < 0) {
    if (!images.has(Image))
      return withStatus('rejected', 'preparing', { Err: `No such image: ${Image}`, ErrReason: 'image-unavailable' });
    const missing = Mounts.find((mount) => mount.Type === 'bind' && mount.Source?.startsWith('/nosuch'));
    if (missing === undefined) return withStatus('ready', 'prepared');
    const Err = `invalid mount config for type "bind": bind source path does not exist: ${missing.Source}`;
    const ContainerStatus = { ContainerID: '' as ContainerId, PID: 0, ExitCode: 0 }; // No container was created.
    return withStatus('rejected', 'preparing', { Err, ContainerStatus });
  }
  const script = inferScript(Command);
  if (State === 'ready') {
    if (task.DesiredState === 'ready') return undefined;
    const PID = script === 'runs' ? 4_000_000 : 0;
    return withStatus('running', 'started', {
      ContainerStatus: { ContainerID: fakeContainerId(task), PID, ExitCode: 0 },
    });
  }
  if (script === 'runs') return undefined;
  const ExitCode = script === 'fails' ? 3 : 0;
  const ContainerStatus = { ContainerID: fakeContainerId(task), PID: 0, ExitCode };
  return script === 'completes'
    ? withStatus('complete', 'finished', { ContainerStatus })
    : withStatus('failed', 'started', { ContainerStatus, Err: 'task: non-zero exit (3)', ErrReason: 'exit' });
}

function inferScript(command: readonly string[]): Script {
  if (command.includes('exit 3')) return 'fails';
  return command[0] === 'true' ? 'completes' : 'runs';
}

function fakeContainerId(task: Task): ContainerId {
  const hex = Buffer.from(task.ID).toString('hex').slice(0, 50).padEnd(64, '0');
  return hex as ContainerId; // Container IDs have 64 hex digits.
}
