import { Argument, type Command, Option } from 'commander';
import { DEFAULT_LISTEN_ADDR } from '../../api/index.ts';
import { type DaemonAddress, fetchApi, withoutFailover } from '../../client/index.ts';
import { COMMAND, commandLine, ENCRYPTION_LABEL } from '../../model/index.ts';
import { type JoinTokens, readJoinTokens } from '../../provision/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { readTextOrStdin } from '../shared/input-files.ts';
import { collect, parseWholeNumber } from '../shared/options.ts';
import { printResult, replaceLine } from '../shared/output.ts';
import { setupCliError } from './errors.ts';

interface CommonFlags extends ConnectionOptions {
  readonly json?: true;
}

interface NodeFlags extends CommonFlags {
  readonly advertiseAddr?: string;
  readonly listenAddr: string;
  readonly dataPathAddr?: string;
  readonly availability?: string;
}

interface InitFlags extends NodeFlags {
  readonly dataPathPort?: number;
  readonly defaultAddrPool?: readonly string[];
  readonly defaultAddrPoolMaskLength?: number;
  readonly forceNewCluster?: true;
  readonly encryption: boolean;
}

/** Registers the commands that put a node into a swarm and take it out. Their options match `docker swarm`. */
export function registerMembership(program: Command): void {
  const command = (usage: string, description: string) =>
    withConnection(program.command(usage).description(description).option('--json', 'Print the result as JSON'));
  withNodeOptions(command('init', 'Create a swarm with this node as its first manager'))
    .option('--data-path-port <port>', 'UDP port for container traffic (default: 4789)', parseWholeNumber)
    .option('--default-addr-pool <cidr>', 'Address pool for overlay networks (repeatable)', collect)
    .option('--default-addr-pool-mask-length <bits>', 'Prefix length of the subnets from the pools', parseWholeNumber)
    .option('--force-new-cluster', 'Recover from quorum loss by making this node the only manager')
    .addOption(
      new Option('--no-encryption', 'Do not encrypt the traffic of containers between the nodes').conflicts(
        'forceNewCluster',
      ),
    )
    .action(init);
  withNodeOptions(command('join <managers...>', 'Join a swarm through the first manager address that responds'))
    .addOption(new Option('--token <token>', 'Join token, which determines the role').conflicts('tokenFile'))
    .option('--token-file <file>', 'File with the join token, or - for stdin')
    .action(join);
  command('join-token', 'Print the commands that add a worker or a manager')
    .addArgument(new Argument('[role]', 'Print only the command for this role').choices(['worker', 'manager']))
    .option('-q, --quiet', 'Print only the token of the role')
    .action(printJoinToken);
  command('leave', "Stop this node's tasks and leave the swarm")
    .option('-f, --force', 'Leave even if this node is a manager')
    .action(async (flags: CommonFlags & { force?: true }) => {
      await change(await resolveNode(flags), 'Leaving the swarm', `/swarm/leave?force=${flags.force === true}`, {});
      printResult(flags, { LocalNodeState: 'inactive' }, 'This node left the swarm.');
    });
}

async function printJoinToken(role: string | undefined, flags: CommonFlags & { readonly quiet?: true }): Promise<void> {
  if (flags.quiet && role === undefined) throw setupCliError('join-role-required');
  const details = await joinDetails(await resolveDaemon(flags));
  const roles = (['Worker', 'Manager'] as const).filter((each) => role === undefined || each.toLowerCase() === role);
  const texts = roles.map((each) => (flags.quiet ? details.JoinTokens[each] : joinCommand(details, each)));
  const JoinTokens = Object.fromEntries(roles.map((each) => [each, details.JoinTokens[each]]));
  printResult(flags, { ...details, JoinTokens }, texts.join('\n\n'));
}

/** These commands change the node that they reach, so they must not move to another manager. */
async function resolveNode(flags: ConnectionOptions): Promise<DaemonAddress> {
  return withoutFailover(await resolveDaemon(flags));
}

function withNodeOptions(command: Command): Command {
  const format = '(format: <ip|interface>[:port])';
  return command
    .option('--advertise-addr <address>', `Address that other nodes use to reach this node ${format}`)
    .option('--listen-addr <address>', `Address to listen on for cluster traffic ${format}`, DEFAULT_LISTEN_ADDR)
    .option('--data-path-addr <address>', 'Address or interface for container traffic')
    .addOption(new Option('--availability <state>', 'Availability of the node').choices(['active', 'pause', 'drain']));
}

function nodeFields(flags: NodeFlags) {
  return {
    ListenAddr: flags.listenAddr,
    AdvertiseAddr: flags.advertiseAddr,
    DataPathAddr: flags.dataPathAddr,
    Availability: flags.availability,
  };
}

async function init(flags: InitFlags): Promise<void> {
  const daemon = await resolveNode(flags);
  await change(daemon, 'Creating the swarm', '/swarm/init', {
    ...nodeFields(flags),
    DataPathPort: flags.dataPathPort,
    DefaultAddrPool: flags.defaultAddrPool?.flatMap((pools) => pools.split(',')),
    SubnetSize: flags.defaultAddrPoolMaskLength,
    ForceNewCluster: flags.forceNewCluster,
    // A recovered cluster keeps its setting.
    Spec: flags.forceNewCluster ? undefined : { Labels: { [ENCRYPTION_LABEL]: String(flags.encryption) } },
  });
  const details = await joinDetails(daemon);
  const created = `Swarm initialized. This node (${details.NodeID}) is now a manager.`;
  printResult(
    flags,
    details,
    `${created}\n\n${joinCommand(details, 'Worker')}\n\nTo add a manager, run: ${COMMAND.joinToken} manager`,
  );
}

async function join(managers: string[], flags: NodeFlags & { token?: string; tokenFile?: string }): Promise<void> {
  const { tokenFile: file } = flags;
  const token = file === undefined ? flags.token : await readTextOrStdin(file);
  if (!token) throw setupCliError('token-flag-required');
  const daemon = await resolveNode(flags);
  const request = { ...nodeFields(flags), RemoteAddrs: managers, JoinToken: token.trim() };
  await change(daemon, 'Joining the swarm', '/swarm/join', request);
  const { NodeID, ControlAvailable } = await swarmInfo(daemon);
  const Role = ControlAvailable ? 'manager' : 'worker';
  printResult(flags, { NodeID, Role }, `This node joined the swarm as a ${Role}.`);
}

/** Sends a request and shows the elapsed time on a terminal. The daemon limits how long these operations take. */
async function change(daemon: DaemonAddress, activity: string, path: string, body: object): Promise<void> {
  const { stderr } = process;
  let seconds = 0;
  const timer = stderr.isTTY ? setInterval(() => replaceLine(`${activity}... ${++seconds} s`), 1000) : undefined;
  try {
    await fetchApi(daemon, path, { body, timeoutMs: 0 });
  } finally {
    clearInterval(timer);
    if (seconds > 0) replaceLine('');
  }
}

async function swarmInfo(daemon: DaemonAddress) {
  return (await fetchApi<{ Swarm: { NodeID: string; ControlAvailable: boolean } }>(daemon, '/info')).Swarm;
}

interface JoinDetails {
  readonly NodeID: string;
  readonly Address: string;
  readonly JoinTokens: JoinTokens;
}

async function joinDetails(daemon: DaemonAddress): Promise<JoinDetails> {
  const JoinTokens = await readJoinTokens(daemon);
  const { NodeID } = await swarmInfo(daemon);
  const { ManagerStatus } = await fetchApi<{ ManagerStatus: { Addr: string } }>(daemon, `/nodes/${NodeID}`);
  return { NodeID, Address: ManagerStatus.Addr, JoinTokens };
}

function joinCommand({ Address, JoinTokens }: JoinDetails, role: 'Worker' | 'Manager'): string {
  const command = commandLine(COMMAND.join, '--token', JoinTokens[role], Address);
  return `To add a ${role.toLowerCase()}, run this command on its host:\n\n  ${command}`;
}
