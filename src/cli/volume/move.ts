import { setTimeout as sleep } from 'node:timers/promises';
import { formatBytes, formatList } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type MoveInfo, type MovePlanInfo, type MoveRequest, v1 } from '../../contract/index.ts';
import { describeVolumes } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import { cancelOnInterrupt } from '../interrupt.ts';
import type { ListFlags } from '../options.ts';
import { formatUtcTime, printable, printJson, printPlain, printTable } from '../output.ts';
import { POLL_MS, retryDuringOutage } from '../polling.ts';
import { confirm } from '../prompt.ts';
import { usageError, volumeCliError } from './errors.ts';
import { progressPrinter } from './output.ts';

interface MoveOptions {
  readonly dryRun?: true;
  readonly detach?: true;
  readonly yes?: true | undefined;
}

interface MoveFlags extends ConnectionOptions, MoveOptions {
  readonly cancel?: string;
  readonly json?: true;
}

export async function move(name: string | undefined, node: string | undefined, flags: MoveFlags): Promise<void> {
  if (name !== undefined && (flags.cancel ?? flags.json) !== undefined)
    throw usageError('--cancel and --json take no service');
  const isMoveIntended = name !== undefined || flags.dryRun || flags.yes || flags.detach;
  if (isMoveIntended && node === undefined)
    throw usageError('name a service and the node to move it to: ruche volume move SERVICE NODE');
  const daemon = await resolveDaemon(flags);
  if (flags.cancel !== undefined) return printPlain(await cancel(daemon, flags.cancel));
  // This is the old spelling of `ruche volume history`.
  if (name === undefined || node === undefined) return await listMoves(flags);
  // The name of a service has no dot.
  const [, Service = name, slot] = /^(.+)\.(\d{1,9})$/.exec(name) ?? [];
  await moveReplica(daemon, { Service, ...(slot !== undefined && { Slot: Number(slot) }), Node: node }, flags);
}

/**
 * Shows the plan of a move, asks for a confirmation if the plan needs one, and follows the move until its tasks run.
 *
 * @throws {RucheError} `volume-move-failed`
 */
export async function moveReplica(daemon: DaemonAddress, request: MoveRequest, options: MoveOptions): Promise<void> {
  const submit = (body: MoveRequest) => fetchApi(daemon, v1('POST /moves', { body }), { timeoutMs: 0 });
  const plan = await submit({ ...request, DryRun: true });
  printPlain(...describePlan(plan));
  if (options.dryRun) return;
  if (plan.NeedsConfirmation && !options.yes) await confirm('Move?');

  const { ID = '' } = await submit({ ...request, Confirmed: plan.NeedsConfirmation });
  if (options.detach) return printPlain(`Started move ${ID}. To see its progress, run: ruche volume history`);
  const result = await cancelOnInterrupt(
    () => cancel(daemon, ID),
    () => follow(daemon, ID),
  );
  if (result.Phase === 'failed') throw volumeCliError('volume-move-failed', { reason: printable(result.Error ?? '') });
  const seconds = ((result.StoppedMs ?? 0) / 1000).toFixed(1);
  printPlain(`Moved ${formatList(plan.Replicas)} to ${result.Target}. The stop lasted ${seconds} seconds.`);
  if (result.KeptVolumes.length > 0)
    printPlain(`The data that ${result.Target} had before is now in ${describeVolumes(result.KeptVolumes)}.`);
  const removal = `ruche volume rm ${result.Volumes.join(' ')} --node ${result.Source}`;
  printPlain(`${result.Source} keeps the old copy. To remove it, run: ${removal}`);
}

function describePlan({ Source, Target, Volumes, Replicas, Warnings }: MovePlanInfo): string[] {
  const existing = Volumes.filter(({ Exists }) => Exists);
  return [
    `Copy ${describeVolumes(Volumes.map(({ Name }) => Name))} from ${Source} to ${Target}.`,
    ...existing.map(({ Name }) => `Replace volume ${Name} on ${Target}, and keep its data under another name.`),
    `Stop ${formatList(Replicas)} for the last changes, and start ${Replicas.length === 1 ? 'it' : 'them'} on ${Target}.`,
    ...Warnings.map((warning) => `Warning: ${warning}.`),
  ];
}

async function follow(daemon: DaemonAddress, id: string): Promise<MoveInfo> {
  const report = progressPrinter();
  report(`Started move ${id}`);
  for (;;) {
    const status = await retryDuringOutage('move', () => fetchApi(daemon, v1('GET /moves/{id}', { id })));
    const { Phase, SentBytes, TotalBytes, Target, Error: problem } = status;
    if (Phase === 'complete' || Phase === 'failed') return status;
    const steps = {
      copying:
        SentBytes === 0
          ? `Getting the images on ${Target}, and starting to copy`
          : `Copying ${formatBytes(TotalBytes)}: sent ${formatBytes(SentBytes)}`,
      stopping: 'Stopping the tasks',
      finishing: 'Copying the last changes and verifying',
      swapping: 'Putting the volumes in place',
      starting: `Starting the tasks on ${Target}`,
    };
    report(problem === undefined ? steps[Phase] : `${steps[Phase]} (trying again, because ${problem})`);
    await sleep(POLL_MS);
  }
}

async function cancel(daemon: DaemonAddress, id: string): Promise<string> {
  return `Move ${id} has ended: ${(await fetchApi(daemon, v1('POST /moves/{id}/cancel', { id }))).Error}.`;
}

export async function listMoves(flags: ConnectionOptions & ListFlags): Promise<void> {
  const moves = await fetchApi(await resolveDaemon(flags), v1('GET /moves'));
  if (flags.json) return printJson(moves);
  if (flags.quiet) return printPlain(...moves.map(({ ID }) => ID));
  printTable(
    ['ID', 'STARTED', 'REPLICA', 'FROM', 'TO', 'PHASE', 'ERROR'],
    moves.map((one) => [
      one.ID,
      formatUtcTime(one.CreatedAt),
      one.Replica,
      one.Source,
      one.Target,
      one.Phase,
      one.Error ?? '',
    ]),
  );
}
