import { portKey, type TaskId } from '../model/index.ts';
import { networkError } from './errors.ts';
import { DEFAULT_BRIDGE_SIZE, defaultBridgeAddress } from './plan/default-bridge.ts';
import type { HostPortConfig, LocalAllocations } from './plan/desired-state.ts';
import { freePort } from './ports/port-binder.ts';
import type { PortReservations } from './ports/reservations.ts';

const MAX_ATTEMPTS = 10;

/** Ports such as `tcp/40000` that an automatic choice skips, because their programs may be restarting. */
type ProgramPortSet = Pick<ReadonlySet<string>, 'has'>;

/** The allocations of an earlier daemon. */
export interface RecoveredAllocations extends LocalAllocations {
  /**
   * Addresses that existing containers were created with and that their hostnames resolve to. Includes containers that
   * currently have no link, for example after a reboot.
   */
  readonly recoveredAddresses?: ReadonlyMap<TaskId, string>;
  /** Host ports of stopped containers. They are not reserved, because most such tasks never start again. */
  readonly recoveredPorts?: ReadonlyMap<TaskId, readonly HostPortConfig[]>;
}

/**
 * Node-local allocations: host ports, and addresses for tasks without networks. An allocation lasts until the task is
 * released. After a restart, the daemon recovers the allocations from the kernel and the engine.
 */
export class TaskAllocator implements LocalAllocations {
  readonly defaultBridgeAddresses = new Map<TaskId, string>();
  readonly hostPorts = new Map<TaskId, readonly HostPortConfig[]>();
  readonly #reservations: Pick<PortReservations, 'reserve' | 'restore' | 'release'>;
  readonly #findFreePort: (protocol: string) => Promise<number>;
  readonly #usedAddresses = new Set<string>();
  /** Addresses set aside for tasks that may start again. They count as in use. */
  readonly #recoveredAddresses = new Map<TaskId, string>();
  #recoveredPorts = new Map<TaskId, readonly HostPortConfig[]>();
  /** True from the first task without networks until `releaseHost` is called. */
  keepHostConfigured = false;
  #lastAddress = 0;

  constructor(reservations: Pick<PortReservations, 'reserve' | 'restore' | 'release'>, findFreePort = freePort) {
    this.#reservations = reservations;
    this.#findFreePort = findFreePort;
  }

  /** Restores an earlier daemon's allocations. A port is forwarded even if another process has since bound it. */
  restore({ defaultBridgeAddresses, hostPorts, recoveredAddresses, recoveredPorts }: RecoveredAllocations): void {
    for (const [id, address] of defaultBridgeAddresses) this.#assignAddress(id, address);
    for (const [id, address] of recoveredAddresses ?? []) {
      if (this.#usedAddresses.has(address) || defaultBridgeAddresses.has(id)) continue;
      this.#recoveredAddresses.set(id, address);
      this.#usedAddresses.add(address);
    }
    for (const [id, ports] of hostPorts) this.restorePorts(id, ports);
    this.#recoveredPorts = new Map(recoveredPorts);
  }

  /** Reserves the ports of a container that an earlier daemon started, for which `allocatePorts` is never called. */
  markRunning(id: TaskId): void {
    const ports = this.#recoveredPorts.get(id);
    if (ports !== undefined) this.restorePorts(id, ports);
  }

  /**
   * Returns the task's address and allocates it on the first call. A released address is reused last, because replies
   * to its previous owner may still be in flight.
   */
  allocateAddress(id: TaskId): string {
    const address = this.defaultBridgeAddresses.get(id) ?? this.#recoveredAddresses.get(id) ?? this.#freeAddress();
    this.#assignAddress(id, address);
    return address;
  }

  /**
   * Reserves all the ports or none. A port without a number gets the one that the task's container was created with, or
   * else a free one. Rejects with `host-port-in-use`.
   */
  async allocatePorts(
    id: TaskId,
    requested: readonly HostPortConfig[],
    programPorts?: ProgramPortSet,
  ): Promise<readonly HostPortConfig[]> {
    const existing = this.hostPorts.get(id);
    if (existing !== undefined || requested.length === 0) return existing ?? [];
    const ports = (this.#recoveredPorts.get(id) ?? requested).map((port) => ({ Protocol: 'tcp' as const, ...port }));
    // Fixed ports are reserved in one request, because a range may have thousands of them.
    const fixed = ports.filter(({ PublishedPort = 0 }) => PublishedPort !== 0);
    const conflicts = await this.#reservations.reserve(id, fixed.map(reservationKey));
    const allocated: HostPortConfig[] = [];
    try {
      const taken = fixed.find((port) => conflicts.has(reservationKey(port)));
      if (taken !== undefined) throw portInUse(taken);
      for (const port of ports)
        allocated.push(
          port.PublishedPort ? port : await this.#allocateFreePort(id, port, [...fixed, ...allocated], programPorts),
        );
    } catch (error) {
      this.#reservations.release([...fixed, ...allocated].map(reservationKey).filter((key) => !conflicts.has(key)));
      throw error;
    }
    this.hostPorts.set(id, allocated);
    return allocated;
  }

  /** Releases the task's allocations and returns whether it had any. */
  release(id: TaskId): boolean {
    this.#reservations.release((this.hostPorts.get(id) ?? []).map(reservationKey));
    this.#usedAddresses.delete(this.defaultBridgeAddresses.get(id) ?? this.#recoveredAddresses.get(id) ?? '');
    this.#recoveredAddresses.delete(id);
    this.#recoveredPorts.delete(id);
    const [hadPorts, hadAddress] = [this.hostPorts.delete(id), this.defaultBridgeAddresses.delete(id)];
    return hadPorts || hadAddress;
  }

  /** Allows the host configuration to be removed, because no more tasks are expected. */
  releaseHost(): void {
    this.keepHostConfigured = false;
  }

  /** Takes over the ports that an earlier daemon allocated. */
  restorePorts(id: TaskId, ports: readonly HostPortConfig[]): void {
    this.hostPorts.set(id, ports);
    for (const port of ports) this.#reservations.restore(id, reservationKey(port));
  }

  #freeAddress(): string {
    if (this.#usedAddresses.size >= DEFAULT_BRIDGE_SIZE) throw networkError('node-addresses-exhausted');
    do this.#lastAddress = (this.#lastAddress + 1) % DEFAULT_BRIDGE_SIZE;
    while (this.#usedAddresses.has(defaultBridgeAddress(this.#lastAddress)));
    return defaultBridgeAddress(this.#lastAddress);
  }

  #assignAddress(id: TaskId, address: string): void {
    this.keepHostConfigured = true;
    this.defaultBridgeAddresses.set(id, address);
    this.#usedAddresses.add(address);
  }

  async #allocateFreePort(
    id: TaskId,
    port: HostPortConfig,
    own: readonly HostPortConfig[],
    programPorts: ProgramPortSet | undefined,
  ): Promise<HostPortConfig> {
    const { Protocol = 'tcp', Range } = port;
    // Retry, because another process may bind the chosen port first.
    const attempts = Range === undefined ? MAX_ATTEMPTS : Range[1] - Range[0] + 1;
    for (let attempt = 0; attempt < attempts; attempt++) {
      const allocated = {
        ...port,
        PublishedPort: Range === undefined ? await this.#findFreePort(Protocol) : Range[0] + attempt,
      };
      if (Range === undefined && programPorts?.has(portKey(allocated))) continue;
      const key = reservationKey(allocated);
      if (own.some((other) => reservationKey(other) === key)) continue;
      if ((await this.#reservations.reserve(id, [key])).size === 0) return allocated;
    }
    throw portInUse(port);
  }
}

/** Returns the name under which netd binds a port. Node.js cannot bind SCTP ports, so each has one owner on all addresses. */
function reservationKey(port: HostPortConfig): string {
  return port.HostIp === undefined || port.Protocol === 'sctp' ? portKey(port) : `${portKey(port)}@${port.HostIp}`;
}

function portInUse({ Protocol: protocol = 'tcp', PublishedPort: port = 0, HostIp, Range }: HostPortConfig): Error {
  if (HostIp !== undefined || Range !== undefined)
    return networkError('host-address-port-in-use', {
      address: HostIp ?? '0.0.0.0',
      ports: `${Range?.join('-') ?? port}/${protocol}`,
    });
  return networkError('host-port-in-use', { port, protocol });
}
