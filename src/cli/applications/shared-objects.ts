/** Creates, lists and removes the secrets, configs and networks that a Compose file marks as external. */

import type { Command } from 'commander';
import { fetchApi } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import { COMMAND, maxPayloadBytes, type PayloadKind, STACK_LABEL } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { readFileOrStdin } from '../shared/input-files.ts';
import { type ListFlags, quietOption } from '../shared/options.ts';
import { formatUtcTime, printJson, printNote, printPlain, printTable, writeError } from '../shared/output.ts';
import { applicationCliError } from './errors.ts';

type Kind = PayloadKind | 'network';

interface CreateFlags extends ConnectionOptions {
  readonly stack?: string;
}

interface Named {
  readonly Name: string;
  readonly Labels?: Readonly<Record<string, string>> | null;
}

/** The fields that the Docker API has for each kind. */
type PayloadInfo = { readonly ID: string; readonly CreatedAt: string; readonly Spec: Named };
type NetworkInfo = Named & { readonly Id: string; readonly Created: string; readonly Scope: string };

interface Summary {
  readonly ID: string;
  readonly Name: string;
  readonly Stack: string | undefined;
  readonly CreatedAt: string;
}

/** Registers `create`, `ls` and `rm` below `ruche secret` or `ruche config`. */
export function registerPayloadCommands(parent: Command, kind: PayloadKind): void {
  withConnection(parent.command('create'))
    .description(`Create a ${kind}, which Compose files can use with "external: true"`)
    .argument('<name>', `Name of the ${kind}`)
    .argument('<file>', 'File with the content, or - for standard input')
    .option('--stack <name>', `Stack that owns the ${kind}. Removing the stack also removes it`)
    .action(async (Name: string, file: string, flags: CreateFlags) => {
      const daemon = await resolveDaemon(flags);
      const Data = (await readPayload(kind, file)).toString('base64');
      const Labels = flags.stack === undefined ? {} : { [STACK_LABEL]: flags.stack };
      await fetchApi(daemon, `/${kind}s/create`, { body: { Name, Labels, Data } });
      printPlain(`Created the ${kind} ${Name}.`);
    });
  registerListAndRemove(parent, kind);
}

async function printTrash(kind: Kind, flags: ConnectionOptions & ListFlags): Promise<void> {
  const all = await fetchApi(await resolveDaemon(flags), v1('GET /trashed-payloads'));
  const removed = all.filter(({ Kind }) => Kind === kind);
  if (flags.json) return printJson(removed);
  if (flags.quiet) return printPlain(...removed.map(({ Name }) => Name));
  const rows = removed.map(({ ID, Name, Stack = '', RemovedAt, ExpiresAt }) => [
    ID,
    Name,
    Stack,
    formatUtcTime(RemovedAt),
    ExpiresAt === undefined ? 'when no longer needed' : formatUtcTime(ExpiresAt),
  ]);
  printTable(['ID', 'NAME', 'STACK', 'REMOVED', 'EXPIRES'], rows);
  if (rows.length > 0) printNote(`To bring one back, run: ${COMMAND.restore} NAME --from-trash`);
}

/** Reads the content of a secret or a config from a file, or from the standard input for `-`. */
export function readPayload(kind: PayloadKind, file: string): Promise<Buffer> {
  if (file === '-' && process.stdin.isTTY) writeError('Enter the content, and end it with Ctrl-D.\n');
  return readFileOrStdin(file, maxPayloadBytes[kind]);
}

/** Registers `ruche network`, and returns it. */
export function registerNetworks(program: Command): Command {
  const parent = program.command('network').description('Manage the networks that stacks share, and troubleshoot');
  withConnection(parent.command('create'))
    .description('Create an overlay network, which Compose files can join with "external: true"')
    .argument('<name>', 'Name of the network')
    .action(async (Name: string, flags: ConnectionOptions) => {
      await fetchApi(await resolveDaemon(flags), '/networks/create', { body: { Name, Driver: 'overlay' } });
      printPlain(`Created the network ${Name}.`);
    });
  registerListAndRemove(parent, 'network');
  return parent;
}

function registerListAndRemove(parent: Command, kind: Kind): void {
  const ls = withConnection(parent.command('ls')).description(`List the ${kind}s of the cluster`);
  if (kind !== 'network') ls.option('--trash', `List the removed ${kind}s that can be restored`);
  ls.option('--json', 'Print the result as JSON')
    .addOption(quietOption())
    .action(async (flags: ConnectionOptions & ListFlags & { readonly trash?: true }) => {
      if (flags.trash) return printTrash(kind, flags);
      const objects = await list(kind, flags);
      if (flags.json) return printJson(objects);
      if (flags.quiet) return printPlain(...objects.map(({ Name }) => Name));
      const rows = objects.map(({ Name, Stack = '', CreatedAt }) => [Name, Stack, formatUtcTime(CreatedAt)]);
      printTable(['NAME', 'STACK', 'CREATED'], rows);
    });
  withConnection(parent.command('rm'))
    .description(`Remove a ${kind} that no service uses`)
    .argument('<name>', `Name of the ${kind}`)
    .action(async (name: string, flags: ConnectionOptions) => {
      // The Docker API would also accept the start of another object's ID, and a network of one node.
      const found = (await list(kind, flags)).find(({ Name }) => Name === name);
      if (found === undefined) throw applicationCliError('object-unknown', { kind, name });
      await fetchApi(await resolveDaemon(flags), `/${kind}s/${encodeURIComponent(found.ID)}`, { method: 'DELETE' });
      printPlain(`Removed the ${kind} ${name}.`);
    });
}

/** Returns the objects that the user can see, by name and without their content. */
async function list(kind: Kind, flags: ConnectionOptions): Promise<Summary[]> {
  const daemon = await resolveDaemon(flags);
  const summarize = (ID: string, { Name, Labels }: Named, CreatedAt: string) => ({
    ID,
    Name,
    Stack: Labels?.[STACK_LABEL],
    CreatedAt,
  });
  const byName = (a: Summary, b: Summary) => a.Name.localeCompare(b.Name);
  if (kind !== 'network') {
    const payloads = await fetchApi<PayloadInfo[]>(daemon, `/${kind}s`);
    return payloads.map(({ ID, Spec, CreatedAt }) => summarize(ID, Spec, CreatedAt)).sort(byName);
  }
  const networks = await fetchApi<NetworkInfo[]>(daemon, '/networks');
  const ofCluster = networks.filter(({ Scope }) => Scope === 'swarm');
  return ofCluster.map((network) => summarize(network.Id, network, network.Created)).sort(byName);
}
