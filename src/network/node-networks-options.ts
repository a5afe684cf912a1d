import type { Clock } from '../base/index.ts';
import type { Firewall } from './firewall/firewall.ts';
import type { NodeKeeper } from './netd/supervisor.ts';
import type { NetworkKernel } from './kernel/kernel.ts';
import type { MachineHold } from './kernel/host-lock.ts';
import type { KernelWatch } from './kernel/watch.ts';
import type { NetworkNamespaces } from './kernel/namespaces.ts';
import type { LeftTasks } from './task-allocations.ts';
import type { TunnelKeys } from './wireguard/keys.ts';

/** The parts of a machine by which its networks are kept. */
export interface NodeNetworksOptions {
  /** Begins the names of what is made; see `KnownNetworks`. */
  readonly owner: string;
  readonly publishAddresses: readonly string[];
  /** Of the machine: all tasks have a link to it and no more, and the keeper passes their ports on. */
  readonly lacksNft?: boolean;
  /** Of the kernel; asked for each change. */
  readonly hasTproxy: () => Promise<boolean>;
  readonly namespaces: Pick<NetworkNamespaces, 'make' | 'remove'>;
  readonly kernel: Pick<
    NetworkKernel,
    'make' | 'apply' | 'runAll' | 'linksUp' | 'noteNew' | 'doubt' | 'hasSandboxes' | 'leftOut' | 'whyLeftOut'
  >;
  /** Keeps other daemons out of the machine's own namespace, and leaves that as it was. */
  readonly hold: Pick<MachineHold, 'take' | 'isOurs' | 'release' | 'giveBack' | 'closedLinks' | 'forwardsForUs'>;
  /** What the machine reaches by itself now, in CIDR form. */
  readonly reached: () => readonly string[];
  /** Hears of what others change. */
  readonly watch: Pick<KernelWatch, 'expect' | 'attend' | 'close' | 'namespaces'>;
  /** Does what tasks need also while no daemon runs. */
  readonly keeper: Pick<NodeKeeper, 'isThere' | 'keep' | 'keepPorts' | 'end' | 'close'>;
  /** Of the machine, which others have a say in. */
  readonly firewall: Pick<Firewall, 'isThere' | 'open' | 'close' | 'remove'>;
  /** What an earlier process gave to tasks that are still there. */
  readonly left: () => Promise<LeftTasks>;
  /** Absent where the machine can't encrypt: the cluster then puts no task here that needs it. */
  readonly tunnelKeys?: Pick<TunnelKeys, 'turn' | 'tell'> | undefined;
  readonly clock: Clock;
  readonly log: { warn(facts: Readonly<Record<string, unknown>>, event: string): void };
}
