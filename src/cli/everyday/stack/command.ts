import type { Command } from 'commander';
import { formatTimestamp } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import {
  describeRevisionDetails,
  describeRevisionState,
  describeRevisionUser,
  describeSource,
  type OperationStatus,
  type StackInfo,
  type StackSummary,
  v1,
} from '../../../contract/index.ts';
import { commandOf, isInProgress, stackOfClone } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { followOperation, operationsOfStack, reportOperation } from '../../shared/follow/operation.ts';
import { describeResult, followDeployment, reportResult, watchDeployment } from '../../shared/follow/wait.ts';
import { type ListFlags, quietOption } from '../../shared/options.ts';
import { alignColumns, printable, printJson, printPlain, printResult, writeOutput } from '../../shared/output.ts';
import { requireStack } from '../../shared/project/project.ts';
import { stackCliError } from './errors.ts';
import { registerPreviews } from './previews.ts';
import { type RemoveFlags, removeStack } from './remove.ts';
import { failureFields, planAndApply, type SubmitFlags, withSubmitOptions } from './submit.ts';
import { registerUsage } from './usage.ts';

type JsonOptions = ConnectionOptions & { readonly json?: true };
type RollbackFlags = SubmitFlags & { readonly data?: true };

const optionalStack = ['[stack]', 'Name of the stack (default: the project in this directory)'] as const;

export function registerStack(program: Command): void {
  const stack = program.command('stack').description('List, roll back and remove stacks');

  withConnection(stack.command('ls'))
    .description('List the stacks')
    .option('--json', 'Print the list as JSON')
    .addOption(quietOption())
    .action(async (options: ConnectionOptions & ListFlags) => {
      const stacks = await fetchApi(await resolveDaemon(options), v1('GET /stacks'));
      if (options.quiet) return printPlain(...stacks.map(({ Name }) => Name));
      printResult(options, stacks, ...formatStacks(stacks));
    });

  withConnection(stack.command('history'))
    .description('Show who deployed the revisions of a stack, and how they ended')
    .argument(...optionalStack)
    .option('--json', 'Print the history as JSON')
    .action(async (argument: string | undefined, options: JsonOptions) => {
      const name = await requireStack(argument);
      const info = await fetchApi(await resolveDaemon(options), v1('GET /stacks/{name}', { name }));
      printResult(options, info, ...formatHistory(info));
    });

  registerUsage(stack);
  addRollback(stack).action(rollBack);

  withConnection(stack.command('wait'))
    .description(
      'Follow the newest deployment, restart, rotation or restore of a stack. Exits with 0 only if it succeeds',
    )
    .argument(...optionalStack)
    .option('--json', 'Print the result as JSON')
    .action(async (argument: string | undefined, options: JsonOptions) => {
      const name = await requireStack(argument);
      const daemon = await resolveDaemon(options);
      const operations = await operationsOfStack(daemon, name);
      for (const operation of operations) {
        const result = await followOperation(daemon, operation, options);
        reportOperation(operation.Kind, result, options);
        if (options.json && operation === operations.at(-1)) printJson(result);
      }
      if (operations.length > 0) return;
      const status = await watchDeployment(daemon, name, undefined, options);
      reportResult(name, status, options);
      if (options.json) printJson(status);
    });

  withConnection(stack.command('cancel'))
    .description(
      'End the deployment or other change in progress, and roll it back. During a rollback, stop that instead',
    )
    .argument(...optionalStack)
    .action(async (argument: string | undefined, options: ConnectionOptions) => {
      const name = await requireStack(argument);
      const daemon = await resolveDaemon(options);
      const operation = (await operationsOfStack(daemon, name)).at(-1);
      if (operation !== undefined && isInProgress(operation.Deployment.Revision.State))
        return await cancelOperation(daemon, operation);
      const canceled = await fetchApi(daemon, v1('POST /stacks/{name}/cancel', { name }));
      const status = (await followDeployment(daemon, name, canceled.Revision.Number)) ?? canceled;
      const { Revision } = status;
      writeOutput(`\n${describeResult(name, status).join('\n')}\n`);
      // The command has done its job if the stack is back, or if there was nothing to return to.
      if (Revision.State !== 'rolled-back' && Revision.RollbackTo !== undefined) process.exitCode = 1;
    });

  withConnection(stack.command('rm'))
    .description(
      'Remove the services and networks of a stack. Its volumes and variables stay, unless it is a preview, and so do its secrets and configs if it has volumes',
    )
    .argument(...optionalStack)
    .option('--volumes', 'Also move the volumes of the stack on all nodes to the trash, with its variables')
    .option('-y, --yes', 'Do not prompt before deleting volumes, or before removing a stack that is not named')
    .action(async (name: string | undefined, flags: ConnectionOptions & RemoveFlags) => {
      await removeStack(await resolveDaemon(flags), name, flags);
    });

  registerPreviews(stack);
}

async function cancelOperation(daemon: DaemonAddress, operation: OperationStatus): Promise<void> {
  await fetchApi(daemon, v1('POST /operations/{id}/cancel', { id: String(operation.ID) }));
  const { State, Notes } = (await followOperation(daemon, operation)).Revision;
  printPlain(`The ${operation.Kind} is canceled.`, ...Notes);
  if (State === 'rollback-failed') process.exitCode = 1;
}

/** Registers `ruche rollback`, the short form of `ruche stack rollback`. */
export function registerRollback(program: Command): void {
  addRollback(program)
    .summary('Undo the last release')
    .action((first: string | undefined, second: string | undefined, flags: RollbackFlags) => {
      const isRevisionOfProject = second === undefined && /^\d+$/.test(first ?? '');
      return isRevisionOfProject ? rollBack(undefined, first, flags) : rollBack(first, second, flags);
    });
}

function addRollback(parent: Command): Command {
  return withConnection(withSubmitOptions(parent.command('rollback')))
    .description(
      'Return to the code and the variables of an earlier revision. Guards, closed ports, protection, data and secrets stay, and jobs do not run',
    )
    .argument(...optionalStack)
    .argument('[revision]', 'Revision to return to (default: the last good one before what runs now)')
    .option('--data', 'Also restore the volumes with snapshots. Without a revision, this undoes the newest release');
}

async function rollBack(stack: string | undefined, revision: string | undefined, flags: RollbackFlags): Promise<void> {
  const name = await requireStack(stack);
  if (revision !== undefined && !/^[1-9]\d{0,8}$/.test(revision))
    throw stackCliError('stack-revision-invalid', { text: revision });
  const body = {
    ...(revision && { Revision: Number(revision) }),
    ...(flags.data && { Data: true }),
    ...failureFields(flags),
  };
  await planAndApply(await resolveDaemon(flags), { name, action: 'rollback', body }, flags);
}

function formatStacks(stacks: readonly StackSummary[]): string[] {
  const expiryOf = (name: string, time: string) =>
    stackOfClone(name) === undefined ? formatTimestamp(time) : 'with its command';
  const hasPreviews = stacks.some(({ Preview }) => Preview !== undefined);
  const rows = stacks.map(({ Name, Services, Current, Latest, Preview }) => [
    Name,
    String(Services),
    String(Current ?? '-'),
    Latest === undefined ? `not deployed with ${commandOf({ Kind: 'deploy' })}` : describeRevisionState(Latest),
    Latest === undefined ? '' : formatTimestamp(Latest.CreatedAt),
    ...(hasPreviews ? [Preview && Latest?.Origin !== 'removal' ? expiryOf(Name, Preview.ExpiresAt) : '-'] : []),
  ]);
  const header = ['NAME', 'SERVICES', 'REVISION', 'LAST DEPLOYMENT', 'STARTED', ...(hasPreviews ? ['EXPIRES'] : [])];
  return alignColumns([header, ...rows]);
}

function formatHistory({ Current, Modified, History, Latest }: StackInfo): string[] {
  const hasCommits = History.some(({ Source }) => Source !== undefined);
  const rows = History.map((revision) => [
    `${revision.Number}${revision.Number === Current ? '*' : ''}`,
    formatTimestamp(revision.CreatedAt),
    describeRevisionUser(revision),
    describeRevisionState(revision),
    ...(hasCommits ? [revision.Source ? describeSource(revision.Source) : '-'] : []),
    describeRevisionDetails(revision),
  ]);
  const isDeploying = Latest !== undefined && isInProgress(Latest.State);
  const notes = [
    ...(Latest?.Notes ?? []).map(printable),
    ...(Modified && !isDeploying ? [`The services differ from revision ${Current}.`] : []),
  ];
  const table = alignColumns([
    ['REVISION', 'STARTED', 'USER', 'RESULT', ...(hasCommits ? ['COMMIT'] : []), 'DETAILS'],
    ...rows,
  ]);
  return notes.length === 0 ? table : [...table, '', ...notes];
}
