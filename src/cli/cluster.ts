import { type Command, Option } from 'commander';
import { messageOf } from '../base/index.ts';
import type { DataReplica } from '../contract/index.ts';
import {
  addNodes,
  createCluster,
  Packages,
  planReboot,
  prepareMachines,
  removeNode,
  SshSession,
  upgradeCluster,
} from '../provision/index.ts';
import { type FirstLoginFlags, prepareFirstLogin } from './access/first-login.ts';
import { registerSettings } from './cluster-settings.ts';
import { type ConnectionOptions, DEFAULT_CONTEXT, resolveDaemon, withConnection } from './connection.ts';
import { cliError } from './errors.ts';
import { registerFeatureLevel } from './feature-level.ts';
import { enableIngress } from './ingress.ts';
import { listNodes } from './node-list.ts';
import { collect, parseTime, quietOption } from './options.ts';
import { printable, printPlain, writeError, writeOutput } from './output.ts';
import { confirm } from './prompt.ts';
import { type ClusterRestoreFlags, readRestoreRequest, restoreCluster } from './recovery/cluster.ts';
import { recoverNode } from './recovery/node.ts';
import { openLab, overSsh } from './recovery/targets.ts';
import { usageError } from './volume/errors.ts';
import { moveReplica } from './volume/move.ts';
import { withCredentials } from './volume/repository.ts';

interface InstallFlags extends ConnectionOptions {
  readonly packages?: string;
  readonly packagesKey?: string;
  readonly advertise?: string;
}

interface CreateFlags extends InstallFlags, FirstLoginFlags {
  readonly managers?: string;
  readonly ingress?: true;
  readonly encryption: boolean;
  readonly defaultAddrPool?: readonly string[];
}

const packagesOption = [
  '--packages <source>',
  'Directory or HTTPS URL of the packages (default: dist/packages if it exists, or the current directory)',
] as const;
const keyOption = [
  '--packages-key <file>',
  'OpenPGP public key that must have signed the packages (requires gpgv)',
] as const;
const advertiseOption = [
  '--advertise <interface>',
  'Interface for cluster traffic, or "public" for the address that you connect to (default: where SSH arrives)',
] as const;
const managersOption = [
  '--managers <count>',
  'Number of managers (default: 1, or 3 from three machines, or 5 from twenty)',
] as const;

/** Registers `ruche cluster` and `ruche node`. */
export function registerCluster(program: Command): void {
  const cluster = program.command('cluster').description('Create, configure and upgrade a cluster');
  cluster
    .command('create <user@host...>')
    .description('Install Ruche over SSH, form a cluster, enable the dashboard and log in')
    .option(...packagesOption)
    .option(...keyOption)
    .option(...advertiseOption)
    .option(...managersOption)
    .option('--default-addr-pool <cidr>', 'Address pool for overlay networks (repeatable)', collect)
    .option('--no-encryption', 'Do not encrypt the traffic of containers between the machines')
    .option('--ingress', 'Serve HTTP routes on ports 80 and 443 of all machines')
    .option('-u, --username <name>', 'Name of the first administrator', 'admin')
    .option('--password-file <file>', 'File with the password, or - for stdin (default: generate one)')
    .option('--name <name>', 'Name of the docker context', DEFAULT_CONTEXT)
    .action(create);
  withCredentials(cluster.command('restore <repository> [user@host...]'))
    .description('Bring a lost cluster back from its backup repository, on new machines or in a lab')
    .option('--rehearsal', 'Make a copy that cannot affect the original (default in a lab)')
    .option('--no-rehearsal', 'Replace the original, even in a lab')
    .option('--cluster <id>', 'Cluster to restore, if several use the repository')
    .option('--before <time>', 'Use only backups from before this time, or older than a duration such as 2h', parseTime)
    .option('--force', 'Restore even if the addresses of the former managers respond')
    .option('--dry-run', 'Install Ruche, which reads the repository, and only show the plan')
    .option('-y, --yes', 'Do not prompt after the plan')
    .addOption(
      new Option('--lab <name>', 'Use the hosts of a lab from "ruche lab up --no-swarm" instead of machines').conflicts(
        ['packages', 'packagesKey', 'advertise', 'managers', 'username', 'name'],
      ),
    )
    .option(...packagesOption)
    .option(...keyOption)
    .option(...advertiseOption)
    .option(...managersOption)
    .option('-u, --username <name>', 'Administrator to log in as, who is created if necessary', 'admin')
    .option('--name <name>', `Name of the docker context (default: ${DEFAULT_CONTEXT}, or rehearsal)`)
    .action(restore);
  withConnection(cluster.command('upgrade [nodes...]'))
    .description('Upgrade all nodes, or the named ones, one at a time and without stopping tasks')
    .option(...packagesOption)
    .option(...keyOption)
    .action(async (names: string[], flags: InstallFlags) => {
      const packages = await Packages.open(flags.packages, flags.packagesKey);
      await withSession(async (session) => upgradeCluster(session, await resolveDaemon(flags), names, packages));
    });
  withConnection(cluster.command('reboot [nodes...]'))
    .description('Drain, reboot and reactivate all nodes, or the named ones, one at a time')
    .option('--dry-run', 'Only show the plan')
    .option('-y, --yes', 'Do not prompt after the plan')
    .action(reboot);
  registerSettings(cluster);
  registerFeatureLevel(cluster);

  const node = program.command('node').description('List nodes, and add or remove them over SSH');
  withConnection(node.command('ls'))
    .description('List the nodes')
    .option('--json', 'Print the list as JSON')
    .addOption(quietOption('IDs'))
    .action(listNodes);
  withConnection(node.command('add <user@host...>'))
    .description('Install Ruche over SSH, and join the machines to the cluster')
    .option(...packagesOption)
    .option(...keyOption)
    .option(...advertiseOption)
    .addOption(new Option('--role <role>', 'Role of the new nodes').choices(['worker', 'manager']).default('worker'))
    .action(async (targets: string[], flags: InstallFlags & { role: string }) => {
      const options = { ...flags, packages: await Packages.open(flags.packages, flags.packagesKey) };
      await withSession(async (session) => addNodes(session, await resolveDaemon(flags), targets, options));
    });
  withConnection(node.command('rm <node>'))
    .description('Drain a node and take it out of the cluster')
    .option('-f, --force', 'Remove the node even if it is unreachable or its tasks use volumes')
    .option('--move-to <node>', 'First move the services that have local volumes to this node, with their data')
    .addOption(
      new Option(
        '--restore',
        'Give up a node that is down, and restore its volumes on others from their backups',
      ).conflicts(['force', 'moveTo']),
    )
    .option('-y, --yes', 'Do not prompt before a move or a restore')
    .action(remove);
}

async function reboot(names: string[], flags: ConnectionOptions & { dryRun?: true; yes?: true }): Promise<void> {
  const daemon = await resolveDaemon(flags);
  await withSession(async (session) => {
    const plan = await planReboot(session, daemon, names);
    printPlain('The nodes reboot in this order:', ...plan.lines.map((line) => `  ${line}`));
    if (flags.dryRun) return;
    if (!flags.yes) await confirm('Reboot them?');
    await plan.apply();
    printPlain('The nodes are back. To spread the tasks over them again, run: ruche rebalance');
  });
}

interface RemoveFlags extends ConnectionOptions {
  readonly force?: true;
  readonly moveTo?: string;
  readonly restore?: true;
  readonly yes?: true;
}

async function remove(name: string, { force, moveTo, yes, ...flags }: RemoveFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  if (flags.restore) return await recoverNode(daemon, name, { yes });
  const moveData =
    moveTo === undefined
      ? undefined
      : ({ ServiceID, Slot }: DataReplica) => moveReplica(daemon, { Service: ServiceID, Slot, Node: moveTo }, { yes });
  await withSession((session) => removeNode(session, daemon, name, { force: force === true, moveData }));
}

async function create(targets: string[], { managers, ingress, ...flags }: CreateFlags): Promise<void> {
  checkManagerCount(managers, targets);
  const { checkContext, logIn } = await prepareFirstLogin(flags);
  const options = {
    ...flags,
    beforeChanges: checkContext,
    packages: await Packages.open(flags.packages, flags.packagesKey),
    ...(managers && { managers: Number(managers) }),
  };
  await withSession(async (session) => {
    const machines = await createCluster(session, targets, options);
    await logIn(machines);
    if (ingress) await enableIngress(machines[0].daemon);
    else writeOutput('To serve your services on domains, run: ruche ingress enable\n');
  });
}

function checkManagerCount(managers: string | undefined, targets: readonly string[]): void {
  if (managers !== undefined && !(Number(managers) % 2 === 1 && Number(managers) <= targets.length))
    throw cliError('manager-count-invalid', { machines: targets.length });
}

interface RestoreFlags extends InstallFlags, ClusterRestoreFlags {
  readonly managers?: string;
  readonly username: string;
  readonly name?: string;
}

async function restore(location: string, targets: string[], { managers, ...flags }: RestoreFlags): Promise<void> {
  const { lab, username } = flags;
  if ((lab === undefined) === (targets.length === 0))
    throw usageError('name either the new machines, or a lab with --lab');
  checkManagerCount(managers, targets);
  const request = await readRestoreRequest(location, flags);
  if (lab !== undefined)
    return await withSession(async ({ report }) => restoreCluster(await openLab(lab, report), request, flags, report));

  // The login of a rehearsal must not replace that of the original.
  const { name = request.IsRehearsal ? 'rehearsal' : DEFAULT_CONTEXT } = flags;
  const login = await prepareFirstLogin({ username, name });
  const packages = await Packages.open(flags.packages, flags.packagesKey);
  const options = { ...flags, packages, ...(managers && { managers: Number(managers) }) };
  await withSession(async (session) => {
    const machines = await prepareMachines(session, targets, options);
    await restoreCluster(overSsh(machines, login), request, flags, session.report);
  });
}

/** Prints an operation's progress with the elapsed time, and closes its connections however it ends. */
async function withSession(operation: (session: SshSession) => Promise<void>): Promise<void> {
  if (process.platform === 'win32') throw cliError('ssh-setup-on-windows');
  const elapsed = () => `[${process.uptime().toFixed(0).padStart(3)} s]`;
  const session = new SshSession((name, message) => writeError(`${elapsed()} ${printable(`${name}: ${message}`)}\n`));
  const interrupted = Promise.withResolvers<never>();
  for (const signal of ['SIGINT', 'SIGTERM'])
    process.once(signal, () => interrupted.reject(cliError('cluster-command-interrupted')));
  try {
    await Promise.race([operation(session), interrupted.promise]);
  } catch (cause) {
    const lines = messageOf(cause).split(/\r*\n/).map(printable);
    throw cliError('cluster-command-failed', { lines, cause });
  } finally {
    await session.close();
  }
}
