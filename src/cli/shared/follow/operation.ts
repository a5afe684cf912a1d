/** Follows what the managers do for a restart, a rotation or a restore. Nothing here changes the cluster. */

import { RucheError } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import {
  type DeploymentStatus,
  describeFailure,
  type OperationStatus,
  type VolumeOperationInfo,
  v1,
} from '../../../contract/index.ts';
import { isInProgress } from '../../../model/index.ts';
import { paint, printable, terminalText } from '../output.ts';
import { retryDuringOutage } from '../polling.ts';
import { volumeCliError } from '../volumes/errors.ts';
import { awaitOperation } from '../volumes/operation.ts';
import { progressDisplay } from './progress.ts';
import { adviseInvestigation, describeLog, type OutputFlags, screenOf, withProgress } from './wait.ts';

/** Returns the status of a deployment or an operation. With `after`, it waits for a change from that `Index`. */
type StatusReader = (query: { readonly after?: number }) => Promise<DeploymentStatus>;

function operationReader(daemon: DaemonAddress, id: number): StatusReader {
  return async (query) => {
    const request = v1('GET /operations/{id}', { id: String(id), query });
    return (await retryDuringOutage('operation', () => fetchApi(daemon, request))).Deployment;
  };
}

export function deploymentReader(daemon: DaemonAddress, name: string, revision: number): StatusReader {
  return (query) => {
    const request = v1('GET /stacks/{name}/deployment', { name, query: { ...query, revision } });
    return retryDuringOutage('deployment', () => fetchApi(daemon, request));
  };
}

/** Returns the stack's operations in progress, or else the last one, unless a deployment has followed it. */
export async function operationsOfStack(daemon: DaemonAddress, stack: string): Promise<OperationStatus[]> {
  try {
    return await fetchApi(daemon, v1('GET /operations', { query: { stack } }));
  } catch (error) {
    // During a rolling upgrade, the manager may not have operations yet.
    if (error instanceof RucheError && error.code === 'daemon-too-old') return [];
    throw error;
  }
}

/** Shows the progress of an operation through elections, and returns its final status. Ctrl-C ends only this process. */
export async function followOperation(
  daemon: DaemonAddress,
  { ID, Kind }: Pick<OperationStatus, 'ID' | 'Kind'>,
  flags: OutputFlags = {},
): Promise<DeploymentStatus> {
  const read = operationReader(daemon, ID);
  const onDetach = `Detached. The cluster continues the ${Kind}.`;
  return await withProgress(progressDisplay('', screenOf(flags)), onDetach, async (display) => {
    for (let status = await read({}); ; status = await read({ after: status.Index })) {
      display.update(status);
      if (!isInProgress(status.Revision.State)) return status;
    }
  });
}

/** Prints why an operation has failed, and its notes. Sets the exit status to 1 unless it has succeeded. */
export function reportOperation(
  kind: OperationStatus['Kind'],
  status: DeploymentStatus,
  flags: OutputFlags = {},
): void {
  const { State, Notes } = status.Revision;
  const hasSucceeded = State === 'succeeded';
  const lines = [
    ...(hasSucceeded
      ? [paint('green', `The ${kind} has succeeded.`)]
      : [paint('red', printable(`The ${kind} failed: ${describeFailure(status.Revision)}`)), ...describeLog(status)]),
    ...Notes.map(printable),
    ...adviseInvestigation(status.Revision),
  ];
  screenOf(flags).write(terminalText(`${lines.join('\n')}\n`));
  if (!hasSucceeded) process.exitCode = 1;
}

/**
 * Follows the moves or restores with which a deployment or an operation starts, and returns the status after them. Ctrl-C
 * cancels the running one, and with it those that remain.
 *
 * @throws {RucheError} `volume-operation-unsuccessful`
 */
export async function followVolumeSteps(
  daemon: DaemonAddress,
  read: StatusReader,
  noun: 'move' | 'restore',
  onSuccess: (result: VolumeOperationInfo) => void,
  print?: (line: string) => void,
): Promise<DeploymentStatus> {
  let followed = 0;
  for (let status = await read({}); ; status = await read({ after: status.Index })) {
    const { Started = [], Remaining = 0 } = status.VolumeSteps ?? {};
    for (const id of Started.slice(followed)) await awaitOperation(daemon, noun, id, onSuccess, print);
    followed = Started.length;
    if (Remaining === 0 || !isInProgress(status.Revision.State)) return status;
  }
}

/**
 * Follows an operation that restores data until it has ended, so that the stack accepts the user's next command.
 *
 * @throws {RucheError} `volume-operation-unsuccessful`
 */
export async function followRestore(
  daemon: DaemonAddress,
  id: number,
  onSuccess: (result: VolumeOperationInfo) => void,
): Promise<void> {
  const read = operationReader(daemon, id);
  let status = await followVolumeSteps(daemon, read, 'restore', onSuccess);
  while (isInProgress(status.Revision.State)) status = await read({ after: status.Index });
  if (status.Revision.State === 'succeeded') return;
  const reason = printable(describeFailure(status.Revision));
  throw volumeCliError('volume-operation-unsuccessful', { noun: 'restore', reason });
}
