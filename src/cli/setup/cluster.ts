import { type Command, Option } from 'commander';
import { messageOf } from '../../base/index.ts';
import type { DaemonAddress } from '../../client/index.ts';
import type { DataReplica } from '../../contract/index.ts';
import type { Node } from '../../model/index.ts';
import { COMMAND, commandOf } from '../../model/index.ts';
import {
  addNodes,
  checkNewMachine,
  createCluster,
  listNodes as fetchNodes,
  getNode,
  type NodeSettings,
  planReboot,
  prepareMachines,
  type Report,
  removeNode,
  requireUpgradePath,
  SshSession,
  upgradeCluster,
} from '../../provision/index.ts';
import { announceManagers, recordSshHosts, watchEndpointName } from '../access/endpoint-names.ts';
import { type FirstLoginFlags, prepareFirstLogin } from '../access/first-login.ts';
import { enableIngress } from '../applications/ingress/command.ts';
import { type OfflineRestoreFlags, offlineRestoreOptions } from '../backups/backup.ts';
import { moveReplica } from '../backups/volume/move.ts';
import { confirmSnapshotLoss } from '../backups/volume/node-snapshots.ts';
import { withCredentials } from '../backups/volume/repository.ts';
import { type ConnectionOptions, DEFAULT_CONTEXT, resolveDaemon, withConnection } from '../shared/connection.ts';
import { collect, collectLabel, parseTime, quietOption } from '../shared/options.ts';
import { printable, printNote, printPlain, writeError } from '../shared/output.ts';
import { confirm } from '../shared/prompt.ts';
import { usageError } from '../shared/volumes/errors.ts';
import { registerSettings } from './cluster-settings.ts';
import { setupCliError } from './errors.ts';
import { registerFeatureLevel } from './feature-level.ts';
import { requireInformedWorkers, warnAboutFormerManager } from './former-manager.ts';
import { listNodes } from './node-list.ts';
import { registerNodeUpdate } from './node-update.ts';
import { noteNewerRelease, openPackages, type PackageFlags } from './packages.ts';
import { printProtection } from './protection.ts';
import { type ClusterRestoreFlags, readRestoreRequest, restoreCluster } from './recovery/cluster.ts';
import { NodeReplacement, type ReplaceFlags } from './recovery/node.ts';
import { openLab, overSsh } from './recovery/targets.ts';

interface InstallFlags extends ConnectionOptions, PackageFlags {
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
  'Directory or HTTPS URL of the packages (default: the release at RUCHE_RELEASE_URL, dist/packages, or the current directory)',
] as const;
const keyOption = [
  '--packages-key <file>',
  'Public SSH or OpenPGP key that must have signed the packages (default for a release: RUCHE_RELEASE_KEY)',
] as const;
const advertiseOption = [
  '--advertise <interface>',
  'Interface for cluster traffic, or "public" for the address that you connect to (default: the one that reaches the managers, or in a new cluster, where SSH arrives)',
] as const;
const managersOption = [
  '--managers <count>',
  'Number of managers (default: 1, or 3 from three machines, or 5 from twenty)',
] as const;
const roleOption = (description: string) => new Option('--role <role>', description).choices(['worker', 'manager']);

/** Registers `ruche cluster` and `ruche node`. */
export function registerCluster(
  program: Command,
  restoreOffline: (file: string, flags: OfflineRestoreFlags) => Promise<void>,
): void {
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
  const restoreCommand = withCredentials(cluster.command('restore <repository-or-file> [user@host...]'))
    .description('Bring a lost cluster back from its backup repository, on new machines or in a lab')
    .option(
      '--passphrase-file <file>',
      "File with the password that the repository had when the state was saved, if it has changed since. With --offline, the file with the backup's passphrase or unlock key. Use - for stdin",
    )
    .option('--rehearsal', 'Make a copy that cannot affect the original (default in a lab)')
    .option('--no-rehearsal', 'Replace the original, even in a lab')
    .option('--cluster <id>', 'Cluster to restore, if several use the repository')
    .option('--before <time>', 'Use only backups from before this time, or older than a duration such as 2h', parseTime)
    .option(
      '--force',
      'Restore even if the addresses of the former managers respond. With --offline, their state is replaced',
    )
    .option('--dry-run', 'Install Ruche, which reads the repository, and only show the plan')
    .option('-y, --yes', 'Do not prompt after the plan')
    .addOption(
      new Option(
        '--lab <name>',
        `Use the hosts of a lab from "${COMMAND.labUp} --no-swarm" instead of machines`,
      ).conflicts(['packages', 'packagesKey', 'advertise', 'managers', 'username', 'name']),
    )
    .option(...packagesOption)
    .option(...keyOption)
    .option(...advertiseOption)
    .option(...managersOption)
    .option('-u, --username <name>', 'Administrator to log in as, who is created if necessary', 'admin')
    .option('--name <name>', `Name of the docker context (default: ${DEFAULT_CONTEXT}, or rehearsal)`)
    .option(
      '--offline',
      'Restore only the cluster state from a file, with this machine as the only manager (stop its daemon first)',
    )
    .action(async (source: string, targets: string[], flags: RestoreFlags & OfflineRestoreFlags, command: Command) => {
      checkRestoreOptions(command);
      if (!flags.offline) return await restore(source, targets, flags);
      if (targets.length > 0) throw usageError('--offline restores the state on this machine, so name no other');
      await restoreOffline(source, flags);
    });
  for (const option of offlineRestoreOptions()) restoreCommand.addOption(option);
  withConnection(cluster.command('upgrade [nodes...]'))
    .description('Upgrade all nodes, or the named ones, one at a time and without stopping tasks')
    .option(...packagesOption)
    .option(...keyOption)
    .action(async (names: string[], flags: InstallFlags) => {
      await noteNewerRelease(flags);
      const packages = await openPackages(flags);
      const daemon = await resolveDaemon(flags);
      await requireUpgradePath(daemon, packages.version);
      await withSession((session) => upgradeCluster(session, daemon, names, packages));
      await recordSshHosts(daemon);
    });
  withConnection(cluster.command('reboot [nodes...]'))
    .description('Drain, reboot and reactivate all nodes, or the named ones, one at a time')
    .option('--dry-run', 'Only show the plan')
    .option('-y, --yes', 'Do not prompt after the plan')
    .action(reboot);
  registerSettings(cluster);
  registerFeatureLevel(cluster);

  const node = program.command('node').description('List and update nodes, and add, remove or replace them over SSH');
  withConnection(node.command('ls'))
    .description('List the nodes')
    .option('--json', 'Print the list as JSON')
    .addOption(quietOption('IDs'))
    .action(listNodes);
  registerNodeUpdate(node);
  withConnection(node.command('add <user@host...>'))
    .description('Install Ruche over SSH, and join the machines to the cluster')
    .option(...packagesOption)
    .option(...keyOption)
    .option(...advertiseOption)
    .addOption(
      roleOption(
        'Role of the new nodes (default: worker, but a cluster that grows to three nodes gets three managers)',
      ),
    )
    .option('--label <key=value>', 'Label of the new nodes (repeatable)', collectLabel)
    .action(add);
  withConnection(node.command('rm <node>'))
    .description('Drain a node and take it out of the cluster')
    .option(
      '-f, --force',
      'Remove the node even if it is unreachable, its tasks use volumes or a DNS zone is delegated to it',
    )
    .option(
      '--move-to <node>',
      'First move the services that have local volumes to this node, with their data (default: to their standbys)',
    )
    .option('-y, --yes', 'Do not prompt before a move, or before snapshots are lost')
    .action(remove);
  withConnection(node.command('replace <node> [user@host]'))
    .description('Give up a node that is down, restore its data on the others, and add a new machine in its place')
    .option('--dry-run', 'Print the plan, and change nothing')
    .option('-y, --yes', 'Do not prompt after the plan')
    .option('-f, --force', 'Confirm that the machine is off, if it had a task that must never run twice')
    .addOption(roleOption("Role of the new node (default: the old node's)"))
    .option(...packagesOption)
    .option(...keyOption)
    .option(...advertiseOption)
    .action(replace);
}

interface AddFlags extends InstallFlags {
  readonly role?: string;
  readonly label?: Record<string, string>;
}

async function add(targets: string[], flags: AddFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const options = { ...flags, packages: await openPackages(flags, daemon), labels: flags.label ?? {} };
  await withSession(async (session) => {
    const managers = await addNodes(session, daemon, targets, options);
    await announceManagers(
      daemon,
      managers.map(({ target }) => target),
    );
    await printProtection(daemon);
    printPlain('', `Running tasks stay on their nodes. To spread them, run: ${commandOf({ Kind: 'rebalance' })}`);
  });
}

async function replace(name: string, target: string | undefined, flags: InstallFlags & ReplaceFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const replacement = new NodeReplacement(daemon, name, flags, printProgress);
  const advice = () => replacement.advice;
  if (target === undefined) {
    if ((flags.packages ?? flags.packagesKey ?? flags.advertise) !== undefined)
      throw usageError('--packages, --packages-key and --advertise need a new machine');
    return await withAdvice(() => replacement.run(undefined), advice);
  }
  const options = { ...flags, packages: await openPackages(flags, daemon) };
  await withSession(async (session) => {
    const check = async () => {
      const addMachine = await checkNewMachine(session, daemon, target, options);
      return async (settings: NodeSettings) => {
        await addMachine(settings);
        if (settings.role === 'manager') await announceManagers(daemon, [target]);
      };
    };
    await replacement.run({ target, check });
  }, advice);
}

async function reboot(names: string[], flags: ConnectionOptions & { dryRun?: true; yes?: true }): Promise<void> {
  const daemon = await resolveDaemon(flags);
  await withSession(async (session) => {
    const plan = await planReboot(session, daemon, names);
    printPlain('The nodes reboot in this order:', ...plan.lines.map((line) => `  ${line}`));
    if (flags.dryRun) return;
    if (!flags.yes) await confirm('Reboot them?');
    await plan.apply();
    printPlain(`The nodes are back. To spread the tasks over them again, run: ${commandOf({ Kind: 'rebalance' })}`);
  });
}

interface RemoveFlags extends ConnectionOptions {
  readonly force?: true;
  readonly moveTo?: string;
  readonly yes?: true;
}

async function remove(name: string, { force, moveTo, yes, ...flags }: RemoveFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const moveData = ({ ServiceID, Slot }: DataReplica, target: string) =>
    moveReplica(daemon, { Service: ServiceID, Slot, Node: target }, { yes });
  await withSession(async (session) => {
    const node = await getNode(daemon, name);
    if (!force) await requireInformedWorkers(daemon, node);
    const confirmRemoval = async () => {
      await warnAboutTwoManagers(daemon, node);
      await warnAboutFormerManager(daemon, node);
      await confirmSnapshotLoss(daemon, node, { yes });
    };
    const reportName = await watchEndpointName(daemon, node);
    await removeNode(session, daemon, node.ID, { force: force === true, moveTo, moveData, confirmRemoval });
    await reportName();
  });
}

async function warnAboutTwoManagers(daemon: DaemonAddress, removed: Node): Promise<void> {
  const remaining = (await fetchNodes(daemon)).filter(({ ID, Spec }) => Spec.Role === 'manager' && ID !== removed.ID);
  if (removed.Spec.Role !== 'manager' || remaining.length !== 2) return;
  printNote(
    `Warning: two managers remain, so the cluster survives the loss of neither, and nothing fails over; for a third one, run: ${COMMAND.nodeUpdate} --role manager NODE`,
  );
}

async function create(targets: string[], { managers, ingress, ...flags }: CreateFlags): Promise<void> {
  checkManagerCount(managers, targets);
  const { checkContext, logIn } = await prepareFirstLogin(flags);
  const options = {
    ...flags,
    beforeChanges: checkContext,
    packages: await openPackages(flags),
    ...(managers && { managers: Number(managers) }),
  };
  await withSession(async (session) => {
    const machines = await createCluster(session, targets, options);
    await logIn(machines);
    if (ingress) await enableIngress(machines[0].daemon);
    await printProtection(machines[0].daemon);
    printPlain('', `To deploy a Compose project, run in its directory: ${commandOf({ Kind: 'deploy' })}`);
  });
}

function checkManagerCount(managers: string | undefined, targets: readonly string[]): void {
  if (managers !== undefined && !(Number(managers) % 2 === 1 && Number(managers) <= targets.length))
    throw setupCliError('manager-count-invalid', { machines: targets.length });
}

interface RestoreFlags extends InstallFlags, ClusterRestoreFlags {
  readonly managers?: string;
  readonly username: string;
  readonly name?: string;
  readonly offline?: true;
}

/** Rejects the options of a restore from a repository in one from a file, and the reverse. */
function checkRestoreOptions(command: Command): void {
  const isOffline = command.opts<RestoreFlags>().offline === true;
  const offlineOnly = ['--offline', ...offlineRestoreOptions().map(({ long }) => long)];
  const forBoth: Array<string | undefined> = ['--force', '--passphrase-file'];
  const passed = command.options.filter((option) => command.getOptionValueSource(option.attributeName()) === 'cli');
  const misplaced = passed.find(({ long }) => !forBoth.includes(long) && offlineOnly.includes(long) !== isOffline);
  if (misplaced !== undefined)
    throw usageError(`${misplaced.long} ${isOffline ? 'does not work with' : 'needs'} --offline`);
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
  const packages = await openPackages(flags);
  const options = { ...flags, packages, ...(managers && { managers: Number(managers) }) };
  await withSession(async (session) => {
    const machines = await prepareMachines(session, targets, options);
    await restoreCluster(overSsh(machines, login), request, flags, session.report);
  });
}

const REPEAT_ADVICE = 'You can run the command again. It continues where it stopped.';

const printProgress: Report = (name, message) =>
  writeError(`[${process.uptime().toFixed(0).padStart(3)} s] ${printable(`${name}: ${message}`)}\n`);

/** Like `withAdvice`, for an operation that uses SSH. Its connections are closed however it ends. */
async function withSession(
  operation: (session: SshSession) => Promise<void>,
  advice: () => readonly string[] = () => [REPEAT_ADVICE],
): Promise<void> {
  if (process.platform === 'win32') throw setupCliError('ssh-setup-on-windows');
  const session = new SshSession(printProgress);
  await withAdvice(() => operation(session), advice).finally(() => session.close());
}

/** Runs an operation. If it fails or is interrupted, the error ends with the lines that say how to continue. */
async function withAdvice(operation: () => Promise<void>, advice: () => readonly string[]): Promise<void> {
  const interrupted = Promise.withResolvers<never>();
  for (const signal of ['SIGINT', 'SIGTERM'])
    process.once(signal, () => interrupted.reject(setupCliError('cluster-command-interrupted')));
  try {
    await Promise.race([operation(), interrupted.promise]);
  } catch (cause) {
    const lines = [...messageOf(cause).split(/\r*\n/), ...advice()].map(printable);
    throw setupCliError('cluster-command-failed', { lines, cause });
  }
}
