import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { type ChangeProgress, type changeKinds, type RolloutStatus, v1 } from '../../../contract/index.ts';
import { type ConnectionOptions, withConnection } from '../../shared/connection.ts';
import { printable, printPlain } from '../../shared/output.ts';
import { POLL_MS, retryDuringOutage } from '../../shared/polling.ts';
import { type StackFlag, StackOption } from '../../shared/project/project.ts';
import { everydayCliError } from '../errors.ts';

export interface ChangeFlags extends ConnectionOptions, StackFlag {
  readonly detach?: true;
  readonly timeout: string;
}

export interface Change {
  readonly kind: (typeof changeKinds)[number];
  /** The status right after the change. */
  readonly started: RolloutStatus;
}

export function withChangeOptions(command: Command): Command {
  return withConnection(command)
    .addOption(new StackOption())
    .option('-d, --detach', 'Do not wait until the tasks are stable')
    .option('--timeout <duration>', 'How long to wait while no further task becomes ready', '5m');
}

export function readRollout(daemon: DaemonAddress, id: string): Promise<RolloutStatus> {
  return retryDuringOutage('update', () => fetchApi(daemon, v1('GET /services/{id}/rollout', { id })));
}

/** Asks the cluster whether a change has succeeded. */
export function readProgress(daemon: DaemonAddress, { kind, started }: Change): Promise<ChangeProgress> {
  const request = v1('GET /services/{id}/progress', {
    id: started.ServiceID,
    query: { version: started.Version, kind },
  });
  return retryDuringOutage('update', () => fetchApi(daemon, request));
}

/**
 * Prints the progress of a change, and what holds it up, until it has succeeded.
 *
 * @throws {RucheError} `service-not-ready` if the change fails, or makes no progress for `timeoutSeconds`.
 */
export async function waitForChange(daemon: DaemonAddress, change: Change, timeoutSeconds: number): Promise<void> {
  const name = change.started.ServiceName;
  let best = { ready: 0, at: performance.now() };
  let lastLine = '';
  for (;;) {
    await sleep(POLL_MS);
    const { State, Ready, Desired, Message } = await readProgress(daemon, change);
    if (State === 'failed') throw everydayCliError('service-not-ready', { name, reason: printable(Message ?? '') });
    const line = `${name}: ${Ready}/${Desired} ready${Message === undefined ? '' : ` (${Message})`}`;
    if (line !== lastLine) printPlain(line);
    lastLine = line;
    if (State === 'succeeded') return;
    if (Ready > best.ready) best = { ready: Ready, at: performance.now() };
    // Ready replicas only have their monitor period left, which can be longer than the timeout.
    const isMonitored = Ready === Desired && Message === undefined;
    if (!isMonitored && performance.now() - best.at > timeoutSeconds * 1000)
      throw everydayCliError('service-not-ready', {
        name,
        reason: 'the timeout has passed, but the cluster keeps trying',
      });
  }
}
