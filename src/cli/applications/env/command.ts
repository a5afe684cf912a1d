import { randomBytes } from 'node:crypto';
import { posix } from 'node:path';
import type { Command } from 'commander';
import { fetchApi } from '../../../client/index.ts';
import { describeVariableUpdate, GENERATED_PASSWORD_BYTES, type RequestOf, v1 } from '../../../contract/index.ts';
import { COMMAND, quoteCommand } from '../../../model/index.ts';
import { acceptOption } from '../../everyday/stack/omissions.ts';
import { resolveDaemon, withConnection } from '../../shared/connection.ts';
import { MAX_TEXT_BYTES, readFileOrStdin, readTextOrStdin } from '../../shared/input-files.ts';
import { collect, quietOption } from '../../shared/options.ts';
import { printable, printNote, printPlain } from '../../shared/output.ts';
import { requireStack, type StackFlag } from '../../shared/project/project.ts';
import { prompt } from '../../shared/prompt.ts';
import { applicationCliError } from '../errors.ts';
import { copyOfVariables, describeUncopied } from './copy.ts';
import type { RedeployFlags } from './deploy.ts';
import type { ListVariablesFlags } from './list.ts';

type EnvFlags = RedeployFlags & StackFlag & { readonly deploy?: true };
type Update = RequestOf<'POST /stacks/{name}/variables'>;

type CopyFlags = EnvFlags & { readonly trust?: string[]; readonly rotatedSecrets?: true };

export function registerEnv(program: Command): void {
  const env = program.command('env').description("Keep the variables of a stack's Compose files in the cluster");
  const subcommand = (name: string) =>
    withConnection(env.command(name)).option(
      '-p, --stack <name>',
      'Name of the stack (default: the project in this directory)',
    );
  const change = (name: string) =>
    subcommand(name)
      .option('--deploy', 'Deploy this change now, and leave everything else as it runs')
      .option('-y, --yes', 'With --deploy, apply the plan without a prompt')
      .addOption(acceptOption())
      .option('-d, --detach', 'With --deploy, return as soon as the deployment has started')
      .option(
        '--trust <user>',
        "With --deploy, let this user's files and variables run with privileges that they do not have (repeatable)",
        collect,
      )
      .hook('preAction', (command) => checkDeployFlags(command.opts()));

  subcommand('ls')
    .description('List the variables, where the next deployment gets each of them, and whether they are deployed')
    .option('-f, --file <file>', 'Compose file (repeatable; default: compose.yaml and its override)', collect)
    .option('--env-file <file>', 'File with variables (repeatable; default: .env)', collect)
    .option('--show-values', 'Also print the values. This is only for operators of the stack')
    .option('--json', 'Print the list as JSON')
    .addOption(quietOption().conflicts('showValues'))
    .action(async (flags: ListVariablesFlags) => {
      // The Compose loader would slow down the start of every other command.
      const { listVariables } = await import('./list.ts');
      await listVariables(flags);
    });

  change('set')
    .description('Set variables for the next deployment')
    .argument('<assignment...>', 'NAME=VALUE, or one NAME whose value comes from a prompt or the standard input')
    .option(
      '--generate',
      'Give each NAME a random password, unless it already has a value, even if only in the running release',
    )
    .action(async (assignments: readonly string[], flags: EnvFlags & { readonly generate?: true }) => {
      await update(
        await stackOf(flags),
        flags.generate ? generate(assignments) : await readAssignments(assignments),
        flags,
      );
    });

  change('rm')
    .description('Remove variables from the next deployment')
    .argument('<name...>', 'Names of the variables')
    .action(async (names: readonly string[], flags: EnvFlags) => {
      if (names.some(hasValue)) throw applicationCliError('env-value-unexpected');
      await update(await stackOf(flags), { Variables: names.map((Name) => ({ Name, Value: null })) }, flags);
    });

  change('import')
    .description('Set all variables of a file, and keep the others')
    .argument('<file>', 'File in the format of .env, or - for standard input')
    .action(importFile);

  subcommand('deploy')
    .description('Deploy all changes of variables that are not deployed, and leave everything else as it runs')
    .option('--dry-run', 'Print the plan, and change nothing')
    .option('-y, --yes', 'Apply the plan without a prompt')
    .addOption(acceptOption())
    .option('-d, --detach', 'Return as soon as the deployment has started')
    .option(
      '--trust <user>',
      "Let this user's files and variables run with privileges that they do not have (repeatable)",
      collect,
    )
    .action(async (flags: EnvFlags) => {
      const { deployVariables } = await import('./deploy.ts');
      await deployVariables(await resolveDaemon(flags), await stackOf(flags), undefined, flags);
    });

  subcommand('copy')
    .description('Copy the stored variables and the deployed .env of another stack')
    .argument('<source>', 'Name of the other stack')
    .argument('[name...]', 'Variables to copy and to replace (default: all that this stack does not have)')
    .option('--trust <user>', 'Also copy the values that this user has set (repeatable)', collect)
    .option(
      '--rotated-secrets',
      'Also copy its rotated secrets, for a rename. This stack must never have been deployed',
    )
    .action(async (source: string, names: readonly string[], flags: CopyFlags) => {
      const stack = await stackOf(flags);
      if (stack === source)
        throw applicationCliError('env-copy-refused', {
          source,
          reason: 'it is this stack; name another with --stack',
        });
      const deployed = await fetchApi(await resolveDaemon(flags), v1('GET /stacks/{name}/checkout', { name: source }));
      const variables = copyOfVariables(source, deployed, names, flags.trust ?? []);
      if (names.length === 0) for (const note of describeUncopied(deployed)) printNote(printable(note));
      if (flags.rotatedSecrets) return await update(stack, { ...variables, RotatedSecretsOf: source }, flags);
      if (variables.Variables.length === 0) {
        const reason = `it has no stored variables, and keeps no .env; to store those of a file, use "${COMMAND.envImport}"`;
        throw applicationCliError('env-copy-refused', { source, reason });
      }
      await update(stack, variables, flags);
    });
}

const stackOf = ({ stack }: EnvFlags) => requireStack(stack, 'a stack with --stack');
const hasValue = (assignment: string) => assignment.includes('=');

function checkDeployFlags({ deploy, yes, accept, detach, trust }: EnvFlags): void {
  if (!deploy && (yes || accept || detach || trust)) throw applicationCliError('env-deploy-missing');
}

/** A script can repeat this without locking an application out of its database. */
function generate(names: readonly string[]): Update {
  if (names.some(hasValue)) throw applicationCliError('env-value-unexpected');
  const Variables = names.map((Name) => ({ Name, Value: randomBytes(GENERATED_PASSWORD_BYTES).toString('hex') }));
  return { Variables, KeepExisting: true };
}

async function readAssignments(assignments: readonly string[]): Promise<Update> {
  if (assignments.filter((assignment) => !hasValue(assignment)).length > 1)
    throw applicationCliError('env-values-missing');
  const Variables = await Array.fromAsync(assignments, async (assignment) => {
    const [Name = ''] = assignment.split('=', 1);
    if (!hasValue(assignment)) return { Name, Value: await readValue(Name) };
    return { Name, Value: requireText(Name, assignment.slice(Name.length + 1)) };
  });
  return { Variables };
}

/** Node.js replaces invalid UTF-8 in arguments with U+FFFD. A value that really has this character can come from a pipe. */
function requireText(name: string, argument: string): string {
  if (argument.includes('\uFFFD')) throw applicationCliError('env-value-not-text', { name });
  return argument;
}

async function readValue(name: string): Promise<string> {
  const value = await (process.stdin.isTTY
    ? prompt(`Value of ${name}: `, 'NAME=VALUE', { isHidden: true })
    : readPipedValue());
  // A password manager that fails prints nothing into the pipe.
  if (value === '') throw applicationCliError('env-value-empty', { name });
  return value;
}

/** The line break after a single line comes from `echo` or the like. A text of several lines, such as an SSH key, needs its last one. */
async function readPipedValue(): Promise<string> {
  const text = await readTextOrStdin('-');
  const withoutLineBreak = text.replace(/\r?\n$/, '');
  return withoutLineBreak.includes('\n') ? text : withoutLineBreak;
}

async function importFile(file: string, flags: EnvFlags): Promise<void> {
  const stack = await stackOf(flags);
  // The Compose loader would slow down the start of every other command.
  const { formatDiagnostic, loadVariableFile, memoryFiles } = await import('../../../compose/index.ts');
  // The file may be a pipe, which the loader does not read.
  const content = await readFileOrStdin(file, MAX_TEXT_BYTES);
  const path = `/${posix.basename(file)}`;
  const variables = new Map(Object.entries(process.env).map(([name, value = '']) => [name, value]));
  const deployed = await fetchApi(await resolveDaemon(flags), v1('GET /stacks/{name}/checkout', { name: stack }));
  // An import chooses nothing on this machine, so it does not matter who has supplied these values.
  const storedVariables = new Map(
    Object.entries(deployed.Variables.Values).map(([name, value]) => [name, { value, untrustedAuthors: [] }]),
  );
  const files = memoryFiles([[path, { content }]]);
  const loaded = loadVariableFile({ files, variables, storedVariables, workingDirectory: '/' }, path);
  for (const note of loaded.notes) printNote(`Warning: ${formatDiagnostic(note)}`);
  if (loaded.notes.length > 0)
    printNote(`An imported reference does not see .env. Store the variables that it needs with "${COMMAND.envSet}".`);
  const Variables = loaded.variables.map(({ name, value, template }) => ({
    Name: name,
    Value: value,
    ...(template && { Template: template }),
  }));
  if (Variables.length === 0) throw applicationCliError('env-file-empty');
  await update(stack, { Variables }, flags);
}

async function update(name: string, body: Update, flags: EnvFlags): Promise<void> {
  const request = v1('POST /stacks/{name}/variables', { name, body });
  const daemon = await resolveDaemon(flags);
  const result = await fetchApi(daemon, request);
  const { CopiedSecrets = [] } = result;
  const source = body.RotatedSecretsOf;
  if (body.Variables.length > 0 || source === undefined) printPlain(...describeVariableUpdate(name, body, result));
  for (const secret of CopiedSecrets) printPlain(`The secret ${secret} has the rotated content of ${source}.`);
  if (source !== undefined && CopiedSecrets.length === 0)
    printPlain(`There are no rotated secrets to copy from ${source}.`);
  if (!flags.deploy && result.Changed.length > 0)
    printPlain(
      `The change takes effect with the next "${COMMAND.deploy}". To apply it now, run ${quoteCommand({ Kind: 'apply-variables', Stack: name })}.`,
    );
  for (const warning of result.Warnings) printNote(`Warning: ${warning}`);
  if (!flags.deploy) return;
  // The Compose loader would slow down the start of every other command.
  const { deployVariables } = await import('./deploy.ts');
  const named = body.Variables.map(({ Name }) => Name);
  await deployVariables(daemon, name, named, flags).catch((error: unknown) => {
    printNote('The change of the variables stays stored for the next deployment.');
    throw error;
  });
}
