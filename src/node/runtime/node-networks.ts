import { join } from 'node:path';
import type { NetworkStatus } from '../../agent/index.ts';
import type { Clock } from '../../base/index.ts';
import { tproxyProbe } from '../../diagnostics/index.ts';
import {
  canEncrypt,
  Firewall,
  followProgram,
  KernelWatch,
  kernelSwitches,
  MachineHold,
  machineRanges,
  NAME_SERVER,
  NetworkKernel,
  NetworkNamespaces,
  NodeKeeper,
  NodeNetworks,
  type NodeNetworksOptions,
  type RunOnText,
  TunnelKeys,
} from '../../network/index.ts';
import { nodeError } from '../errors.ts';

/** What takes longer hangs. */
const PROGRAM_TIMEOUT_MS = 10_000;
/** What there is in a network of some ten thousand endpoints. */
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;

/** Runs a short program of the operating system to its end, off the daemon's process. */
export type RunShort = (
  file: string,
  args: readonly string[],
  timeoutMs: number,
  more?: { readonly input?: string; readonly maxOutputBytes?: number },
) => Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }>;

export interface OpenNetworksOptions {
  readonly run: RunShort;
  /** Begins the names of what is made: daemons with different ones on a machine never take each other's for left behind. */
  readonly owner: string;
  /** Where its processes are found by the next daemon. */
  readonly runDirectory: string;
  /** Where ports are published, besides loopback; none: everywhere. */
  readonly publishAddresses?: readonly string[];
  readonly clock: Clock;
  readonly log: NodeNetworksOptions['log'];
  /** Why the machine can have no networks of the swarm, for people: it has no nft. Absent where it can. */
  readonly lack?: string | undefined;
  readonly left: NodeNetworksOptions['left'];
  readonly tunnelKeys?: TunnelKeys | undefined;
  readonly list?: (() => Promise<readonly string[]>) | undefined;
}

export interface OpenNetworks {
  readonly networks: NodeNetworks;
  readonly status: NetworkStatus;
  readonly kernel: NetworkKernel;
  /** Where tasks ask for names. */
  readonly nameServer: string;
  readonly run: RunOnText;
  /** Names of all namespaces of the machine. */
  readonly list: () => Promise<readonly string[]>;
}

/** Of a machine that passes nothing on for us. */
const untouchedFirewall: NodeNetworksOptions['firewall'] = {
  isThere: false,
  open: () => Promise.resolve(),
  remove: () => Promise.resolve(),
  close: () => undefined,
};

/** The networks of this node, in the kernel that the daemon runs on. */
export function openNetworks({
  run,
  owner,
  runDirectory,
  publishAddresses = [],
  clock,
  log,
  lack,
  left,
  tunnelKeys,
  ...options
}: OpenNetworksOptions): OpenNetworks {
  const namespaces = new NetworkNamespaces((file, args) => run(file, args, PROGRAM_TIMEOUT_MS));
  const list = options.list ?? (() => namespaces.list());
  const runOnText = onText(run);
  const kernel = new NetworkKernel({
    run: runOnText,
    list,
    isSandbox: (name) => name.startsWith(`${owner}-net-`),
  });
  const keeper = new NodeKeeper({ path: join(runDirectory, `${owner}-keeper.sock`), clock, log });
  const onDamage = (where?: readonly string[]) => networks.mend(where);
  const switches = kernelSwitches(followProgram);
  const watch = new KernelWatch({ follow: followProgram, switches, run: runOnText, clock, log, onDamage });
  const lacksNft = lack !== undefined;
  const notePath = join(runDirectory, `${owner}-forwards`);
  const hold = new MachineHold({ run: runOnText, owner, ...(!lacksNft && { notePath }) });
  const firewall = lacksNft
    ? untouchedFirewall
    : new Firewall({ run: runOnText, clock, log, onChange: () => onDamage([]) });
  const hasTproxy = tproxyProbe({ run: (command, input = '') => runOnText(command, input), clock, log });
  const shells = { namespaces, kernel, hold, watch, firewall, keeper, hasTproxy, lacksNft };
  const networks = new NodeNetworks({ owner, publishAddresses, ...shells, reached, left, tunnelKeys, clock, log });
  const status: NetworkStatus = {
    supportsOverlay: !lacksNft,
    nodeEndpoints: () => networks.ends(),
    tunnelKeys: () => tunnelKeys?.told,
    portConflicts: () => networks.keptPorts,
    onPortConflictsChanged: (listener) => networks.onKeptPorts(listener),
  };
  return { networks, status, kernel, nameServer: NAME_SERVER, run: runOnText, list };
}

/** What this machine reaches by itself, in CIDR form. */
export function reached(): readonly string[] {
  return machineRanges().map(({ Prefix }) => Prefix);
}

/** Those of this machine; none where it can't encrypt. */
export async function openTunnelKeys({
  run,
  owner,
  runDirectory,
  clock,
}: Pick<OpenNetworksOptions, 'run' | 'owner' | 'runDirectory' | 'clock'>): Promise<TunnelKeys | undefined> {
  if (!(await canEncrypt(onText(run)))) return undefined;
  return await TunnelKeys.open({ path: join(runDirectory, `${owner}-tunnel`), clock });
}

function onText(run: RunShort): RunOnText {
  return async ([program = '', ...args], input) => {
    const more = { input, maxOutputBytes: MAX_OUTPUT_BYTES };
    const { code, stdout, stderr } = await run(program, args, PROGRAM_TIMEOUT_MS, more);
    if (code === 0) return stdout;
    throw nodeError('network-program-failed', { command: [program, ...args].join(' '), why: stderr.trim() });
  };
}
