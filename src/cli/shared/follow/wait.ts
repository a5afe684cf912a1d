import { setTimeout as delay } from 'node:timers/promises';
import { formatList, formatMs, RucheError } from '../../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../../client/index.ts';
import {
  commandOf,
  type DeploymentStatus,
  describeFailure,
  formatCopyAge,
  type StandbyStatus,
  type StandbySummary,
  v1,
} from '../../../contract/index.ts';
import { isInProgress } from '../../../model/index.ts';
import { redirectNotices } from '../connection.ts';
import { cliError } from '../errors.ts';
import { detachOnInterrupt } from '../interrupt.ts';
import { paint, printable, terminalText } from '../output.ts';
import { type ProgressDisplay, progressDisplay, type Screen } from './progress.ts';
import { readLastLogLine } from './visitor-notice.ts';

/** A log with this many lines may have been cut. */
const LONG_LOG_LINES = 20;
/** How long the manager may be unreachable or without a leader before the command gives up, in milliseconds. */
const MAX_OUTAGE_MS = 120_000;
const RETRY_DELAY_MS = 1_000;
/** How long after a deployment the command waits for certificates and standbys. An ACME order or a small copy takes a few seconds. */
const PENDING_WORK_WAIT_MS = 20_000;

const NEXT_RELEASE = `Once you have fixed the cause, run: ${commandOf({ Kind: 'deploy' })}`;

/** The revision to follow, and the `Index` of the last step that was seen. */
interface Position {
  revision: number | undefined;
  after?: number;
}

export interface OutputFlags {
  readonly json?: true;
  /** The standard output belongs to another command. */
  readonly usesStderr?: true;
}

/** Returns where the text for people goes. With `--json`, the standard output has only the document. */
export const screenOf = ({ json, usesStderr }: OutputFlags): Screen =>
  json || usesStderr ? process.stderr : process.stdout;

/** Like `followDeployment`, but the deployment must exist. */
export async function watchDeployment(...args: Parameters<typeof followDeployment>): Promise<DeploymentStatus> {
  const status = await followDeployment(...args);
  if (status === undefined) throw responseError({ status: 404, message: `stack ${args[1]} has no such deployment` });
  return status;
}

/**
 * Prints how a deployment has ended, and sets the exit status to 1 unless it has succeeded and its jobs have not been undone.
 *
 * @param durationMs The default is the time that the cluster has needed, which leaves out builds and uploads.
 */
export function reportResult(name: string, status: DeploymentStatus, flags: OutputFlags, durationMs?: number): void {
  const hasSucceeded = status.Revision.State === 'succeeded';
  const lines = [...(hasSucceeded ? [] : ['']), ...describeResult(name, status, durationMs)];
  screenOf(flags).write(terminalText(`${lines.join('\n')}\n`));
  if (!hasSucceeded || status.UndoneJobs !== undefined) process.exitCode = 1;
}

/** Names the jobs of the running revision that a restore or a failover has undone, and then sets the exit status to 1. */
export async function reportUndoneJobs(daemon: DaemonAddress, name: string, flags: OutputFlags): Promise<void> {
  const status = await fetchApi(daemon, v1('GET /stacks/{name}/deployment', { name, query: {} }));
  if (status.UndoneJobs === undefined) return;
  screenOf(flags).write(terminalText(`${describeUndoneJobs(status).join('\n')}\n`));
  process.exitCode = 1;
}

function describeUndoneJobs({ UndoneJobs = [] }: DeploymentStatus): string[] {
  return UndoneJobs.map((message) => paint('red', printable(`The release may be incomplete: ${message}`)));
}

/**
 * Shows the progress of a deployment, and follows it through elections and restarts of the manager. Ctrl-C ends only this process.
 *
 * @param revision The default is the newest one.
 * @returns The final status, or `undefined` if the stack or the revision does not exist, or no longer does.
 */
export async function followDeployment(
  daemon: DaemonAddress,
  name: string,
  revision: number | undefined,
  flags: OutputFlags = {},
): Promise<DeploymentStatus | undefined> {
  const onDetach = [
    'Detached. The cluster continues the deployment.',
    `  To follow it:  ${commandOf({ Kind: 'follow-deployment', Stack: name })}`,
    `  To cancel it:  ${commandOf({ Kind: 'cancel-deployment', Stack: name })}`,
  ];
  const progress = progressDisplay(name, screenOf(flags), process.env, (taskId) => readLastLogLine(daemon, taskId));
  return await withProgress(progress, onDetach.join('\n'), async (display) => {
    const query: Position = { revision };
    for (;;) {
      const status = await fetchStatus(daemon, name, query, display);
      if (status === undefined) return undefined;
      display.update(status);
      query.revision = status.Revision.Number;
      if (!isInProgress(status.Revision.State))
        return await waitForPendingWork(status, () => fetchStatus(daemon, name, query, display), display);
      query.after = status.Index;
    }
  });
}

/** Gives a display the screen while `follow` runs. Ctrl-C prints `onDetach`, and ends the process. */
export async function withProgress<Result>(
  display: ProgressDisplay,
  onDetach: string,
  follow: (display: ProgressDisplay) => Promise<Result>,
): Promise<Result> {
  const restoreNotices = redirectNotices((notice) => display.announce(notice));
  const stopListening = detachOnInterrupt(() => {
    display.close();
    return onDetach;
  });
  try {
    return await follow(display);
  } finally {
    stopListening();
    restoreNotices();
    display.close();
  }
}

/** Returns the status of a deployment that has ended, once its certificates and copies are complete or the wait is over. */
async function waitForPendingWork(
  ended: DeploymentStatus,
  fetchAgain: () => Promise<DeploymentStatus | undefined>,
  display: ProgressDisplay,
): Promise<DeploymentStatus> {
  display.showWait(pendingWork(ended).map((work) => printable(`Waiting for ${work}.`)));
  const giveUpAt = performance.now() + PENDING_WORK_WAIT_MS;
  let status = ended;
  while (pendingWork(status).length > 0 && performance.now() < giveUpAt) {
    await delay(RETRY_DELAY_MS);
    status = (await fetchAgain()) ?? status;
  }
  display.showWait([]);
  return status;
}

/** Names what the command still waits for after a deployment has ended. */
export function pendingWork(status: DeploymentStatus): string[] {
  const { URLProblems = [], Standbys = [] } = status;
  const urls = URLProblems.flatMap(({ URL, Pending }) => (Pending ? URL : []));
  const services = Standbys.filter(({ Standby }) => isCopyPending(Standby, status)).flatMap(({ Services }) => Services);
  return [
    ...(urls.length > 0 ? [`the certificate of ${formatList(urls)}`] : []),
    ...(services.length > 0 ? [`the standby of ${formatList(services)}`] : []),
  ];
}

function isCopyPending(standby: StandbyStatus, status: DeploymentStatus): boolean {
  if (standby.Problem !== undefined) return false;
  const isNextPassNear = standby.IntervalMs < PENDING_WORK_WAIT_MS;
  return standby.State !== 'current' || (isNextPassNear && predatesRelease(standby, status));
}

/** A failover to such a copy would run the new release on data that its jobs have not migrated. */
function predatesRelease({ CopiedAt = '' }: StandbyStatus, { Revision: { EndedAt = '' } }: DeploymentStatus): boolean {
  return Date.parse(CopiedAt) < Date.parse(EndedAt);
}

async function fetchStatus(daemon: DaemonAddress, name: string, query: Position, display: ProgressDisplay) {
  const giveUpAt = performance.now() + MAX_OUTAGE_MS;
  const request = v1('GET /stacks/{name}/deployment', { name, query });
  for (let attempt = 1; ; attempt++) {
    const response = await callApi(daemon, request).catch((error: unknown) => {
      // A manager that has never answered is more likely the wrong address than a restart.
      if (!(error instanceof RucheError) || query.revision === undefined) throw error;
      return { ok: false, status: 503, message: error.message } as const;
    });
    if (response.ok) return response.body;
    if (response.status === 404) return undefined;
    if (query.revision === undefined) throw responseError(response);
    const mayRecover = response.status >= 500 && performance.now() <= giveUpAt;
    if (!mayRecover) throw cliError('stack-watch-failed', { name, cause: responseError(response) });
    if (attempt === 1) display.announce(`Waiting for the manager: ${printable(response.message)}`);
    await delay(RETRY_DELAY_MS);
  }
}

/** The last line is the result or the next step. A note about an exception, such as damaged data, comes before it. */
export function describeResult(name: string, status: DeploymentStatus, durationMs?: number): string[] {
  const { Revision: revision } = status;
  const { Number: number, Origin, State, RollbackTo, Notes, CreatedAt, EndedAt = CreatedAt } = revision;
  const notes = Notes.map(printable);
  if (State === 'succeeded' && Origin === 'removal') return [paint('green', `The stack ${name} is removed.`), ...notes];
  if (State === 'succeeded') {
    const duration = formatMs(durationMs ?? Math.max(0, Date.parse(EndedAt) - Date.parse(CreatedAt)));
    const result = `${paint('green', `Revision ${number} of ${name} is running.`)} The deployment took ${duration}.`;
    const copies = (status.Standbys ?? []).map((summary) => describeCopy(summary, status));
    const warnings = (status.Warnings ?? []).map((message) => paint('yellow', printable(`Warning: ${message}.`)));
    return [...notes, result, ...describeUrls(status), ...copies, ...warnings, ...describeUndoneJobs(status)];
  }
  return [
    paint('red', printable(`Revision ${number} of ${name} failed: ${describeFailure(revision)}`)),
    ...describeLog(status),
    ...(status.FailureHint === undefined ? [] : [printable(status.FailureHint)]),
    ...adviseInvestigation(revision),
    ...notes,
    ...(State === 'rolled-back' ? [`The stack is back at revision ${RollbackTo}. ${NEXT_RELEASE}`] : []),
  ];
}

/** After a rollback, the service works again, so there is nothing to explain. */
export function adviseInvestigation({ Failure, State }: DeploymentStatus['Revision']): string[] {
  if (Failure?.Service === undefined || State === 'rolled-back') return [];
  return [printable(`To investigate, run: ${commandOf({ Kind: 'explain', Service: Failure.Service })}`)];
}

function describeCopy({ Services, Standby }: StandbySummary, status: DeploymentStatus): string {
  const { State, Hostname, AgeMs = 0, Problem, FailoverObstacle } = Standby;
  const names = formatList(Services);
  const warning = (text: string) => paint('yellow', printable(text));
  if (Problem !== undefined) return warning(`There is no working standby for ${names}: ${Problem}`);
  if (State !== 'current')
    return warning(
      `The standby of ${names} is not ready: ${FailoverObstacle}. To follow it, run: ${commandOf({ Kind: 'show-status' })}`,
    );
  const complete = `The standby of ${names} on ${Hostname} has a complete copy (${formatCopyAge(AgeMs)} old).`;
  if (FailoverObstacle !== undefined)
    return warning(`${complete} It would not take over by itself: ${FailoverObstacle}`);
  if (predatesRelease(Standby, status))
    return warning(
      `${complete} Until its next update, it may lack what this release has written, such as a migration.`,
    );
  return printable(complete);
}

function describeUrls({ URLs, URLProblems = [] }: DeploymentStatus): string[] {
  const problems = new Map(URLProblems.map(({ URL, Message }) => [URL, `  ${paint('yellow', printable(Message))}`]));
  return URLs.map((url) => `  ${printable(url)}${problems.get(url) ?? ''}`);
}

/** The prefix keeps a container's line from passing for one of this command, or for a command of a CI system. */
export function describeLog({ Revision, FailureLog, FailureLogError }: DeploymentStatus): string[] {
  if (FailureLogError !== undefined)
    return [printable(`The log of the failed task is unavailable: ${FailureLogError}`)];
  if (FailureLog === undefined) return [];
  if (FailureLog.length === 0) return ['The failed task wrote nothing to its log.'];
  const lines = FailureLog.map((line) => `  ${paint('dim', '|')} ${printable(line)}`);
  const service = Revision.Failure?.Service;
  // A stack trace often pushes the cause out of the last lines.
  const isCut = lines.length >= LONG_LOG_LINES && service !== undefined;
  const more = isCut
    ? [printable(`For all lines, run: ${commandOf({ Kind: 'read-previous-logs', Service: service })}`)]
    : [];
  return ['', printable(`Last log lines of ${service}:`), ...lines, ...more, ''];
}
