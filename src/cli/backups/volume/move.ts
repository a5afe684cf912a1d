import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { describeMovePlan, describeMoveResult, type MoveRequest, parseReplica, v1 } from '../../../contract/index.ts';
import { COMMAND, commandOf } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import { printPlain } from '../../shared/output.ts';
import { confirm } from '../../shared/prompt.ts';
import { usageError } from '../../shared/volumes/errors.ts';
import { awaitOperation, cancelOperation, START_OPTIONS } from '../../shared/volumes/operation.ts';

interface MoveOptions {
  readonly dryRun?: true;
  readonly detach?: true;
  readonly yes?: true | undefined;
  /** Replaces the standard output. */
  readonly print?: (line: string) => void;
}

interface MoveFlags extends ConnectionOptions, MoveOptions {
  readonly acceptDataLoss?: true;
  readonly cancel?: string;
}

export async function move(name: string | undefined, node: string | undefined, flags: MoveFlags): Promise<void> {
  if (flags.cancel !== undefined) {
    if (name !== undefined) throw usageError('--cancel takes no service');
    return printPlain(await cancelOperation(await resolveDaemon(flags), flags.cancel));
  }
  if (name === undefined || node === undefined)
    throw usageError(
      `name a service and the node to move it to: ${COMMAND.volumeMove} SERVICE NODE; to list the moves, run: ${commandOf({ Kind: 'list-operations' })}`,
    );
  const daemon = await resolveDaemon(flags);
  const replica = parseReplica(name);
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
  const { print = printPlain } = options;
  for (const line of [...describeMovePlan(plan), ...plan.Warnings.map((warning) => `Warning: ${warning}.`)])
    print(line);
  if (options.dryRun) return;
  if (plan.NeedsConfirmation && !options.yes) await confirm('Move?');

  const { ID = '' } = await submit({ ...request, Confirmed: plan.NeedsConfirmation });
  if (options.detach)
    return printPlain(`Started move ${ID}. To see its progress, run: ${commandOf({ Kind: 'list-operations' })}`);
  await awaitOperation(daemon, 'move', ID, (result) => print(describeMoveResult(plan, result)), print);
}
