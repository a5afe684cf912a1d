import { formatList } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type MovePlanInfo, type MoveRequest, v1 } from '../../contract/index.ts';
import { describeVolumes } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import { formatUtcTime, printPlain } from '../output.ts';
import { confirm } from '../prompt.ts';
import { usageError } from './errors.ts';
import { awaitOperation, cancelOperation, listOperations, START_OPTIONS } from './operation.ts';

interface MoveOptions {
  readonly dryRun?: true;
  readonly detach?: true;
  readonly yes?: true | undefined;
}

interface MoveFlags extends ConnectionOptions, MoveOptions {
  readonly acceptDataLoss?: true;
  readonly cancel?: string;
  readonly json?: true;
}

export async function move(name: string | undefined, node: string | undefined, flags: MoveFlags): Promise<void> {
  if (name !== undefined && (flags.cancel ?? flags.json) !== undefined)
    throw usageError('--cancel and --json take no service');
  const isMoveIntended = name !== undefined || flags.dryRun || flags.yes || flags.detach || flags.acceptDataLoss;
  if (isMoveIntended && node === undefined)
    throw usageError('name a service and the node to move it to: ruche volume move SERVICE NODE');
  const daemon = await resolveDaemon(flags);
  if (flags.cancel !== undefined) return printPlain(await cancelOperation(daemon, flags.cancel));
  // This is the old spelling of `ruche volume history`.
  if (name === undefined || node === undefined) return await listOperations(flags);
  // The name of a service has no dot.
  const [, Service = name, slot] = /^(.+)\.(\d{1,9})$/.exec(name) ?? [];
  const replica = { Service, ...(slot !== undefined && { Slot: Number(slot) }) };
  await moveReplica(daemon, { ...replica, Node: node, ...(flags.acceptDataLoss && { AcceptsDataLoss: true }) }, flags);
}

/**
 * Shows the plan of a move, asks for a confirmation if the plan needs one, and follows the move until its tasks run.
 *
 * @throws {RucheError} `volume-operation-unsuccessful`
 */
export async function moveReplica(daemon: DaemonAddress, request: MoveRequest, options: MoveOptions): Promise<void> {
  const submit = (body: MoveRequest) => fetchApi(daemon, v1('POST /volume-operations/move', { body }), START_OPTIONS);
  const plan = await submit({ ...request, DryRun: true });
  printPlain(...describePlan(plan));
  if (options.dryRun) return;
  if (plan.NeedsConfirmation && !options.yes) await confirm('Move?');

  const { ID = '' } = await submit({ ...request, Confirmed: plan.NeedsConfirmation });
  if (options.detach) return printPlain(`Started move ${ID}. To see its progress, run: ruche volume history`);
  await awaitOperation(daemon, 'move', ID, ({ Target, StoppedMs = 0, WritesMissingSince }) => {
    const seconds = (StoppedMs / 1000).toFixed(1);
    const cost =
      WritesMissingSince === undefined
        ? `The stop lasted ${seconds} seconds.`
        : `The writes after ${formatUtcTime(WritesMissingSince)} are missing.`;
    printPlain(`Moved ${formatList(plan.Replicas)} to ${Target}. ${cost}`);
  });
}

function describePlan({ Source, Target, Volumes, Replicas, Warnings, WritesMissingSince }: MovePlanInfo): string[] {
  const existing = Volumes.filter(({ Exists }) => Exists);
  const volumes = describeVolumes(Volumes.map(({ Name }) => Name));
  const [first, last] =
    WritesMissingSince === undefined
      ? [
          `Copy ${volumes} from ${Source} to ${Target}.`,
          `Stop ${formatList(Replicas)} for the last changes, and start ${Replicas.length === 1 ? 'it' : 'them'} on ${Target}.`,
        ]
      : [
          `Use the copy of ${volumes} on ${Target}, and give up what was written on ${Source} after ${formatUtcTime(WritesMissingSince)}.`,
          `Start ${formatList(Replicas)} on ${Target}.`,
        ];
  return [
    first,
    ...existing.map(({ Name }) => `Replace volume ${Name} on ${Target}, and keep its data under another name.`),
    last,
    ...Warnings.map((warning) => `Warning: ${warning}.`),
  ];
}
