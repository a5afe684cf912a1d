import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { formatMs, messageOf } from '../../base/index.ts';
import { type DaemonAddress, demultiplex, fetchApi, streamTransport } from '../../client/index.ts';
import { type RunInfo, type ScheduledJobInfo, type StartedRun, v1 } from '../../contract/index.ts';
import { COMMAND, commandOf } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { detachOnInterrupt } from '../shared/interrupt.ts';
import { type ListFlags, quietOption } from '../shared/options.ts';
import {
  alignColumns,
  formatZonedTime,
  paint,
  print,
  printable,
  printJson,
  printPlain,
  writeError,
  writeLog,
} from '../shared/output.ts';
import { POLL_MS, retryDuringOutage } from '../shared/polling.ts';
import { applicationCliError } from './errors.ts';

const report = (line: string) => writeError(`${line}\n`);

export function registerCron(program: Command): void {
  const cron = program.command('cron').description('Inspect, start and cancel the runs of scheduled jobs');

  withConnection(cron.command('ls'))
    .description('List the scheduled jobs, or the recent runs of one')
    .argument('[service]')
    .option('--json', 'Print the list as JSON')
    .addOption(quietOption())
    .action(async (service: string | undefined, options: ConnectionOptions & ListFlags) => {
      const daemon = await resolveDaemon(options);
      const answer = await (service === undefined
        ? fetchApi(daemon, v1('GET /cron'))
        : fetchApi(daemon, v1('GET /services/{id}/runs', { id: service })));
      if (options.json) printJson(answer);
      else if (options.quiet) printPlain(...namesOf(answer));
      else print(...(Array.isArray(answer) ? formatJobs(answer) : formatRuns(answer)));
    });

  withConnection(cron.command('run'))
    .description('Start a run now, and print its log when it ends. Exits with 0 only if it succeeds')
    .argument('<service>')
    .option('-d, --detach', 'Return as soon as the run has started')
    .action(async (service: string, options: ConnectionOptions & { readonly detach?: true }) => {
      const daemon = await resolveDaemon(options);
      const started = await fetchApi(daemon, v1('POST /services/{id}/runs', { id: service }));
      report(`Started run ${started.Number} of ${printable(service)}.`);
      if (!options.detach) await finishRun(daemon, service, started);
    });

  withConnection(cron.command('cancel'))
    .description('Cancel the active runs of a job. Its schedule continues')
    .argument('<service>')
    .action(async (service: string, options: ConnectionOptions) => {
      const daemon = await resolveDaemon(options);
      const { ServiceName } = await fetchApi(daemon, v1('POST /services/{id}/runs/stop', { id: service }));
      print(`The runs of ${printable(ServiceName)} are canceled, and their tasks are stopping.`);
    });

  withConnection(cron.command('logs'))
    .description('Print what the tasks of a run have logged so far')
    .argument('<service>')
    .argument('[run]', 'Number of the run (default: the newest one)')
    .action(async (service: string, number: string | undefined, options: ConnectionOptions) => {
      const daemon = await resolveDaemon(options);
      const { Runs } = await fetchApi(daemon, v1('GET /services/{id}/runs', { id: service }));
      const isWanted = (run: RunInfo) =>
        number === undefined ? run.DurationMs !== undefined : `${run.Number}` === number;
      const run = Runs.findLast(isWanted);
      if (run === undefined) throw applicationCliError('run-unknown', { service });
      if (run.TaskIDs.length === 0) throw applicationCliError('run-without-tasks', { number: run.Number });
      if (!(await printLogs(daemon, run))) process.exitCode = 1;
    });
}

/** Waits for a run, and sets the exit status to that of its failed task, or to 1 if it has not succeeded for another reason. */
async function finishRun(daemon: DaemonAddress, service: string, { ServiceID, Number: number }: StartedRun) {
  const stopListening = detachOnInterrupt(
    () => `Detached. To cancel the run, use: ${commandOf({ Kind: 'cancel-run', Service: service })}`,
  );
  for (;;) {
    const { Runs } = await retryDuringOutage('run', () =>
      fetchApi(daemon, v1('GET /services/{id}/runs', { id: ServiceID })),
    );
    const run = Runs.find((each) => each.Number === number);
    if (run === undefined) throw applicationCliError('run-unknown', { service });
    if (run.State === 'running') {
      await sleep(POLL_MS);
      continue;
    }
    stopListening();
    await printLogs(daemon, run);
    const hasSucceeded = run.State === 'succeeded';
    const result = `Run ${number} ${run.State === 'canceled' ? 'was canceled' : run.State} after ${formatDuration(run)}`;
    report(paint(hasSucceeded ? 'green' : 'red', printable(run.Message ? `${result}: ${run.Message}` : `${result}.`)));
    const isValidStatus = run.ExitCode !== undefined && run.ExitCode > 0 && run.ExitCode < 256;
    if (!hasSucceeded) process.exitCode = isValidStatus ? run.ExitCode : 1;
    return;
  }
}

/** Prints the log of each task, as `docker service logs --raw` would. Returns whether all of them were complete. */
async function printLogs(daemon: DaemonAddress, { TaskIDs, UnlistedTasks }: RunInfo): Promise<boolean> {
  let isComplete = UnlistedTasks === undefined;
  for (const id of TaskIDs) {
    if (TaskIDs.length > 1) report(paint('dim', `Task ${printable(id)}:`));
    try {
      const path = `/tasks/${encodeURIComponent(id)}/logs?stdout=1&stderr=1`;
      const { chunks, contentType } = await streamTransport(daemon).open(path, new AbortController().signal);
      for await (const { stream, bytes } of demultiplex(chunks, contentType?.includes('multiplexed') !== true))
        await writeLog(stream, bytes);
    } catch (error) {
      isComplete = false;
      report(`The log of task ${printable(id)} is incomplete: ${printable(messageOf(error))}`);
    }
  }
  if (UnlistedTasks !== undefined)
    report(`The logs of ${UnlistedTasks} earlier tasks of this run are left out. To see all, use: ${COMMAND.logs}`);
  return isComplete;
}

/** Returns the names of jobs, or the numbers of one job's runs. */
function namesOf(listed: ScheduledJobInfo[] | ScheduledJobInfo): string[] {
  return Array.isArray(listed) ? listed.map((job) => job.ServiceName) : listed.Runs.map((run) => String(run.Number));
}

function formatJobs(jobs: readonly ScheduledJobInfo[]): string[] {
  const rows = jobs.map((job) => {
    const last = job.Runs.findLast(({ DurationMs }) => DurationMs !== undefined);
    const lastRun =
      last === undefined ? ['-', '-', '-'] : [formatTime(last.StartedAt, job), formatDuration(last), last.State];
    return [job.ServiceName, job.Schedule, job.TimeZone, formatNext(job), ...lastRun];
  });
  return alignColumns([['NAME', 'SCHEDULE', 'TIME ZONE', 'NEXT RUN', 'LAST RUN', 'DURATION', 'RESULT'], ...rows]);
}

function formatRuns(job: ScheduledJobInfo): string[] {
  const rows = job.Runs.map((run) => [
    String(run.Number),
    run.ScheduledAt === undefined ? '(manual)' : formatTime(run.ScheduledAt, job),
    run.DurationMs === undefined ? '-' : formatTime(run.StartedAt, job),
    formatDuration(run),
    run.Count === 1 ? run.State : `${run.State} ${run.Count} times`,
    run.Message ?? '',
  ]);
  return [
    printable(`Schedule: ${job.Schedule} (${job.TimeZone})`),
    `Next run: ${formatNext(job)}`,
    '',
    ...alignColumns([['RUN', 'SCHEDULED', 'STARTED', 'DURATION', 'RESULT', 'DETAILS'], ...rows]),
  ];
}

function formatNext(job: ScheduledJobInfo): string {
  if (job.Suspended) return 'suspended';
  return job.NextAt === undefined ? 'never' : formatTime(job.NextAt, job);
}

function formatDuration({ DurationMs }: RunInfo): string {
  return DurationMs === undefined ? '-' : formatMs(DurationMs);
}

/** Formats a time in the time zone of the job, so that it can be compared with the schedule. */
function formatTime(time: string, { TimeZone }: ScheduledJobInfo): string {
  return formatZonedTime(time, TimeZone);
}
