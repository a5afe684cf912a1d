import { setTimeout as delay } from 'node:timers/promises';
import type { DeploymentStatus, RevisionInfo } from '../../api/index.ts';
import { RucheError } from '../../base/index.ts';
import { callApi, type DaemonAddress, responseError } from '../../client/index.ts';
import { isInProgress } from '../../model/index.ts';
import { cliError } from '../errors.ts';
import { paint, printable } from '../output.ts';

/** How long the manager may be unreachable or without a leader before the command gives up, in milliseconds. */
const MAX_OUTAGE_MS = 120_000;
const RETRY_DELAY_MS = 1_000;

/** The exit status of a process that SIGINT has ended. */
const INTERRUPTED = 130;

export const stackPath = (name: string): string => `/ruche/v1/stacks/${encodeURIComponent(name)}`;

/** Prints the progress and the result of a deployment, and sets the exit status to 1 unless it has succeeded. */
export async function waitForResult(
  daemon: DaemonAddress,
  name: string,
  revision: number | undefined,
  { json }: { readonly json?: true },
): Promise<void> {
  const status = await followDeployment(daemon, name, revision, json ? undefined : progressPrinter());
  if (status === undefined) throw responseError({ status: 404, message: `stack ${name} has no such deployment` });
  const lines = json ? [JSON.stringify(status, undefined, 2)] : describeResult(name, status.Revision);
  process.stdout.write(`${lines.join('\n')}\n`);
  if (status.Revision.State !== 'succeeded') process.exitCode = 1;
}

/**
 * Follows a deployment through elections and restarts of the manager. Ctrl-C ends only this process.
 *
 * @param revision The default is the newest one.
 * @returns The final status, or `undefined` if the stack or the revision does not exist, or no longer does.
 */
export async function followDeployment(
  daemon: DaemonAddress,
  name: string,
  revision: number | undefined,
  onStatus?: (status: DeploymentStatus) => void,
): Promise<DeploymentStatus | undefined> {
  const detach = () => {
    process.stderr.write(
      `\nThe cluster continues. Follow it with "ruche stack wait ${name}", or end it with "ruche stack cancel ${name}".\n`,
    );
    process.exit(INTERRUPTED);
  };
  process.once('SIGINT', detach);
  try {
    const query = new URLSearchParams(revision === undefined ? {} : { revision: String(revision) });
    for (;;) {
      const status = await fetchStatus(daemon, name, query);
      if (status === undefined) return undefined;
      onStatus?.(status);
      if (!isInProgress(status.Revision.State)) return status;
      query.set('revision', String(status.Revision.Number));
      query.set('after', String(status.Index));
    }
  } finally {
    process.off('SIGINT', detach);
  }
}

async function fetchStatus(daemon: DaemonAddress, name: string, query: URLSearchParams) {
  const giveUpAt = performance.now() + MAX_OUTAGE_MS;
  for (let attempt = 1; ; attempt++) {
    const response = await callApi(daemon, `${stackPath(name)}/deployment?${query}`).catch((error: unknown) => {
      // A manager that has never answered is more likely the wrong address than a restart.
      if (!(error instanceof RucheError) || !query.has('revision')) throw error;
      return { ok: false, status: 503, message: error.message } as const;
    });
    if (response.ok) return response.body as DeploymentStatus; // The cast follows the documented response format.
    if (response.status === 404) return undefined;
    if (response.status < 500 || !query.has('revision')) throw responseError(response);
    if (performance.now() > giveUpAt) throw cliError('stack-watch-failed', { name, cause: responseError(response) });
    if (attempt === 1) process.stderr.write(`Waiting for the manager: ${printable(response.message)}\n`);
    await delay(RETRY_DELAY_MS);
  }
}

/** Returns a function that prints a line whenever the state of a service changes. */
export function progressPrinter(): (status: DeploymentStatus) => void {
  const printed = new Map<string, string>();
  const printOnce = (key: string, line: string) => {
    if (printed.get(key) !== line) process.stdout.write(`${printable(line)}\n`);
    printed.set(key, line);
  };
  const printServices = (phase: string, entries: DeploymentStatus['Services']) => {
    for (const { Name, Action, State, Ready, Desired, Message } of entries) {
      const isQuiet = State === 'waiting' ? Message === undefined : Action === 'none' && State === 'done';
      if (isQuiet && !printed.has(`${phase} ${Name}`)) continue;
      const count = State === 'waiting' || Desired === 0 ? '' : ` ${Ready}/${Desired}`;
      const state = Action === 'remove' && State === 'done' ? 'removed' : State;
      printOnce(`${phase} ${Name}`, `${Name}: ${state}${count}${Message === undefined ? '' : `, ${Message}`}`);
    }
  };
  return ({ Revision, Services, Rollback }) => {
    printServices('deploy', Services);
    if (Rollback.length > 0) printOnce('rollback', `Rolling back to revision ${Revision.RollbackTo}.`);
    printServices('rollback', Rollback);
  };
}

/** Says why a deployment failed, or returns an empty string. */
export function describeFailure({ Failure }: RevisionInfo): string {
  return [Failure?.Service, Failure?.Message].filter((part) => part !== undefined).join(': ');
}

export function describeResult(name: string, revision: RevisionInfo): string[] {
  const { Number: number, Origin, State, RollbackTo, Notes } = revision;
  const notes = Notes.map(printable);
  if (State === 'succeeded') {
    const text = Origin === 'removal' ? `The stack ${name} is removed.` : `Revision ${number} of ${name} is running.`;
    return [paint('green', text), ...notes];
  }
  return [
    paint('red', printable(`Revision ${number} of ${name} failed: ${describeFailure(revision)}`)),
    ...(State === 'rolled-back' ? [`The stack is back at revision ${RollbackTo}.`] : []),
    ...notes,
  ];
}
