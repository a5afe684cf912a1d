import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type RolloutStatus, v1 } from '../../contract/index.ts';
import { type ConnectionOptions, withConnection } from '../connection.ts';
import { cliError } from '../errors.ts';
import { printPlain } from '../output.ts';
import { POLL_MS, retryDuringOutage } from '../polling.ts';
import { type StackFlag, StackOption } from '../project.ts';

export interface ChangeFlags extends ConnectionOptions, StackFlag {
  readonly detach?: true;
  readonly timeout: string;
}

export interface Change {
  readonly kind: 'restart' | 'scale';
  /** The status right after the change. */
  readonly started: RolloutStatus;
}

/** A task without a health check is ready until it crashes, so success must last for this many polls. */
const STABLE_POLLS = 3;

export function withChangeOptions(command: Command): Command {
  return withConnection(command)
    .addOption(new StackOption())
    .option('-d, --detach', 'Do not wait until the tasks are ready')
    .option('--timeout <duration>', 'How long to wait while no further task becomes ready', '5m');
}

export function readRollout(daemon: DaemonAddress, id: string): Promise<RolloutStatus> {
  return retryDuringOutage('update', () => fetchApi(daemon, v1('GET /services/{id}/rollout', { id })));
}

/** Counts the tasks that are ready as the change requires, and decides whether it has succeeded or failed. */
export function assessChange({ kind, started }: Change, status: RolloutStatus) {
  const { Current, Previous, DesiredTasks, Rollout } = status;
  // Scaling does not wait for an update or a canary.
  const ready = Current.Ready + (kind === 'scale' ? (Previous?.Ready ?? 0) : 0);
  const isUpdating = kind === 'restart' && Rollout?.State === 'updating';
  const isDone = ready === DesiredTasks && Current.Tasks + (Previous?.Tasks ?? 0) === DesiredTasks && !isUpdating;
  const failed = (failure: string) => ({ ready, isDone: false, failure });
  if (Rollout !== undefined && Rollout.State !== 'updating' && Rollout.State !== 'completed')
    return failed(Rollout.Message);
  if (status.Version !== started.Version) return failed('another update has replaced this one');
  if (Current.Failures > started.Current.Failures) return failed('a task has failed');
  return { ready, isDone, failure: undefined };
}

/**
 * Prints the progress of a change, and what holds it up, until all tasks are ready.
 *
 * @throws {RucheError} `service-not-ready` if the change fails, or makes no progress for `timeoutSeconds`.
 */
export async function waitForChange(daemon: DaemonAddress, change: Change, timeoutSeconds: number): Promise<void> {
  const { ServiceID: id, ServiceName: name } = change.started;
  let best = { ready: 0, at: performance.now() };
  let lastLine = '';
  for (let stablePolls = 0; stablePolls < STABLE_POLLS; ) {
    await sleep(POLL_MS);
    const status = await readRollout(daemon, id);
    const { ready, isDone, failure } = assessChange(change, status);
    const obstacle = isDone ? '' : await describeObstacle(daemon, id);
    if (failure !== undefined) throw cliError('service-not-ready', { name, reason: failure + obstacle });
    const line = `${name}: ${ready}/${status.DesiredTasks} ready${obstacle}`;
    if (line !== lastLine) printPlain(line);
    lastLine = line;
    stablePolls = isDone ? stablePolls + 1 : 0;
    if (ready > best.ready) best = { ready, at: performance.now() };
    if (!isDone && performance.now() - best.at > timeoutSeconds * 1000)
      throw cliError('service-not-ready', { name, reason: 'the timeout has passed, but the cluster keeps trying' });
  }
}

async function describeObstacle(daemon: DaemonAddress, id: string): Promise<string> {
  const request = v1('GET /services/{id}/explanation', { id });
  const { Problems } = await retryDuringOutage('update', () => fetchApi(daemon, request));
  const problem = Problems.find(({ Current, Reason }) => Current && Reason !== 'waiting');
  return problem === undefined ? '' : ` (${problem.Message})`;
}
