import { join } from 'node:path';
import type { NetworkStatus } from '../../agent/index.ts';
import type { Clock } from '../../base/index.ts';
import { tproxyProbe } from '../../diagnostics/index.ts';
import {
  ConnectionResetter,
  canEncrypt,
  dockerBridges,
  externalLinks,
  Firewall,
  followProcess,
  followRules,
  HostLock,
  HostPortProber,
  hasLegacyRules,
  hostRanges,
  KernelWatch,
  kernelSysctls,
  NAME_SERVER,
  NetdSupervisor,
  NetworkKernel,
  NetworkNamespaces,
  NodeNetworks,
  type NodeNetworksOptions,
  ProgramPorts,
  probeAddress,
  programPortScanner,
  type RunWithInput,
  TunnelKeys,
} from '../../network/index.ts';
import { kernelNetlink, readIfExists, replaceFile } from '../../os/index.ts';
import { nodeError } from '../errors.ts';

/** A command that takes longer than this is considered hung. */
const COMMAND_TIMEOUT_MS = 10_000;
/** Enough to list a network with tens of thousands of endpoints. */
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;

/** Runs a short-lived system command to completion, outside the daemon's process. */
export type CommandRunner = (
  file: string,
  args: readonly string[],
  timeoutMs: number,
  options?: { readonly input?: string; readonly maxOutputBytes?: number },
) => Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }>;

export interface OpenNetworksOptions {
  readonly run: CommandRunner;
  /** The prefix for the names of created resources. A daemon never cleans up resources with another prefix. */
  readonly owner: string;
  /** The directory in which the next daemon finds the helper processes' sockets. */
  readonly runDirectory: string;
  /** The directory for what must survive a reboot. Without it, the ports of the host's programs are not tracked. */
  readonly stateDirectory?: string;
  /** The addresses at which ports are published, in addition to loopback. If empty, all addresses are used. */
  readonly publishAddresses?: readonly string[];
  readonly metadataAddresses?: readonly string[];
  readonly clock: Clock;
  readonly log: NodeNetworksOptions['log'];
  /** A user-facing reason why the host cannot support overlay networks (nft is missing). Absent if it can. */
  readonly unsupportedReason?: string | undefined;
  readonly loadAllocations: NodeNetworksOptions['loadAllocations'];
  readonly tunnelKeys?: TunnelKeys | undefined;
  readonly list?: (() => Promise<readonly string[]>) | undefined;
}

export interface OpenNetworks {
  readonly networks: NodeNetworks;
  readonly status: NetworkStatus;
  readonly kernel: NetworkKernel;
  /** The address of the DNS server that tasks use. */
  readonly nameServer: string;
  readonly run: RunWithInput;
  /** Lists the names of all network namespaces on the host. */
  readonly list: () => Promise<readonly string[]>;
}

/** A no-op firewall for a host that does not forward task traffic. */
const noopFirewall: NodeNetworksOptions['firewall'] = {
  isPresent: false,
  open: () => Promise.resolve(),
  remove: () => Promise.resolve(),
  close: () => undefined,
};

/** Sets up this node's networking in the host's kernel. */
export function openNetworks(options: OpenNetworksOptions): OpenNetworks {
  const {
    run,
    owner,
    runDirectory,
    stateDirectory,
    publishAddresses = [],
    clock,
    log,
    loadAllocations,
    tunnelKeys,
  } = options;
  const netlink = kernelNetlink();
  const namespaces = new NetworkNamespaces(netlink);
  const list = options.list ?? (() => namespaces.list());
  const runWithInput = withInput(run);
  const isSandbox = (name: string) => name.startsWith(`${owner}-net-`);
  const kernel = new NetworkKernel({ run: runWithInput, netlink, list, isSandbox, log });
  const netd = new NetdSupervisor({ path: join(runDirectory, `${owner}-netd.sock`), clock, log });
  const onDrift = (namespaceNames?: readonly string[]) => networks.resync(namespaceNames);
  const sysctls = kernelSysctls();
  const isMissingTask = (name: string) => name !== '' && !isSandbox(name) && !namespaces.has(name);
  const watch = new KernelWatch({
    follow: followProcess,
    followRules,
    sysctls,
    netlink,
    clock,
    log,
    isMissingTask,
    onDrift,
  });
  const isNftMissing = options.unsupportedReason !== undefined;
  const markerPath = forwardingMarkerPath(runDirectory, owner);
  const hostLock = new HostLock({ run: runWithInput, owner, ...(!isNftMissing && { markerPath }) });
  const countTransactions = () => (hasLegacyRules() ? undefined : watch.ruleTransactions);
  const firewall = isNftMissing
    ? noopFirewall
    : new Firewall({ run: runWithInput, clock, log, countTransactions, onChange: () => onDrift([]) });
  const hasTproxy = tproxyProbe({ run: (command, input = '') => runWithInput(command, input), clock, log });
  const dependencies = {
    namespaces,
    kernel,
    hostLock,
    watch,
    firewall,
    netd,
    hasTproxy,
    isNftMissing,
    probe: probeAddress,
    ...(stateDirectory !== undefined && { programPorts: openProgramPorts(stateDirectory, options) }),
    resetter: new ConnectionResetter({ owner, run: runWithInput, hasNamespace: (name) => namespaces.has(name), log }),
  };
  const settings = { owner, publishAddresses, hostRoutes, externalLinks, dockerBridges, loadAllocations, tunnelKeys };
  const networks = new NodeNetworks({
    ...settings,
    ...dependencies,
    metadataAddresses: options.metadataAddresses,
    clock,
    log,
  });
  const activeSlots = () => {
    const hasTunnels = networks.nodeEndpoints().some(({ network }) => network.Encrypted);
    return tunnelKeys?.advertised.flatMap(({ Slot }) => (hasTunnels ? Slot : []));
  };
  const status: NetworkStatus = {
    supportsOverlay: !isNftMissing,
    ...(!isNftMissing && { portProber: new HostPortProber({ run: runWithInput, clock, activeSlots }) }),
    nodeEndpoints: () => networks.nodeEndpoints(),
    tunnelKeys: () => tunnelKeys?.advertised,
    portConflicts: () => networks.portConflicts,
    onPortConflictsChanged: (listener) => networks.onPortConflicts(listener),
    setupProblem: () => networks.setupProblem,
    checkNetd: () => netd.check(),
    unreachablePeers: () => networks.unreachablePeers(),
  };
  return { networks, status, kernel, nameServer: NAME_SERVER, run: runWithInput, list };
}

function openProgramPorts(stateDirectory: string, { run, clock, log }: OpenNetworksOptions): ProgramPorts {
  const path = join(stateDirectory, 'program-ports');
  return new ProgramPorts({
    scan: programPortScanner((command) => withInput(run)(command, '')),
    load: async () => (await readIfExists(path))?.match(/\S+/g) ?? [],
    save: (ports) => replaceFile(path, ports.map((port) => `${port}\n`).join('')),
    clock,
    log,
  });
}

/** Returns the ranges that this host reaches directly, in CIDR notation. */
export function hostRoutes(): readonly string[] {
  return hostRanges().map(({ Prefix }) => Prefix);
}

/** Opens this host's WireGuard keys. Returns `undefined` if the host does not support encrypted networks. */
export async function openTunnelKeys(
  options: Pick<OpenNetworksOptions, 'run' | 'owner' | 'runDirectory' | 'clock'>,
): Promise<TunnelKeys | undefined> {
  const { run, owner, runDirectory, clock } = options;
  if (!(await canEncrypt(withInput(run)))) return undefined;
  return await TunnelKeys.open({ path: join(runDirectory, `${owner}-tunnel`), clock });
}

function withInput(run: CommandRunner): RunWithInput {
  return async ([program = '', ...args], input) => {
    const options = { input, maxOutputBytes: MAX_OUTPUT_BYTES };
    const { code, stdout, stderr } = await run(program, args, COMMAND_TIMEOUT_MS, options);
    if (code === 0) return stdout;
    throw nodeError('network-command-failed', { command: [program, ...args].join(' '), reason: stderr.trim() });
  };
}

/** Returns the path of the file that exists while IP forwarding is enabled only on this daemon's behalf. */
export function forwardingMarkerPath(runDirectory: string, owner: string): string {
  return join(runDirectory, `${owner}-forwards`);
}
