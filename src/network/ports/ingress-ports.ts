import { type DesiredNetworks, type PublishedPort, relayedPorts } from '../plan/desired-state.ts';
import type { PortReservations } from './reservations.ts';

/** The owner of all ingress ports in the node's reservations. */
export const INGRESS_OWNER = 'the cluster';

/** Reserves the ingress ports on this node. A port on which a host process already listens is not published here. */
export class IngressPorts {
  readonly #reservations: Pick<PortReservations, 'reserve' | 'release'>;
  readonly #onConflictsChanged: (added: readonly string[]) => void;
  #reserved: ReadonlySet<string> = new Set();
  #conflicts: readonly string[] = [];

  /** @param onConflictsChanged Called when `conflicts` changes, with the ports that were not in conflict before. */
  constructor(
    reservations: Pick<PortReservations, 'reserve' | 'release'>,
    onConflictsChanged: (added: readonly string[]) => void,
  ) {
    this.#reservations = reservations;
    this.#onConflictsChanged = onConflictsChanged;
  }

  /** The ports that host processes are using, such as `tcp/22`. */
  get conflicts(): readonly string[] {
    return this.#conflicts;
  }

  /** Reports whether the node publishes a port such as `tcp/8080`. */
  has(port: string): boolean {
    return this.#reserved.has(port);
  }

  /**
   * Reserves the published ports and releases all others. Returns the desired state without the conflicting ports.
   *
   * @param withheld Ports that conflict even if they are free at the moment.
   */
  async reserve(state: DesiredNetworks, withheld: readonly string[] = []): Promise<DesiredNetworks> {
    const desired = new Set([
      ...state.networks.flatMap(({ published = [] }) => published.map(portName)),
      ...relayedPorts(state),
    ]);
    this.#reservations.release([...this.#reserved].filter((port) => !desired.has(port)));
    this.#reserved = new Set([...this.#reserved].filter((port) => desired.has(port)));
    const refused = desired.intersection(new Set(withheld));
    const conflicts = refused.union(await this.#reservations.reserve(INGRESS_OWNER, [...desired.difference(refused)]));
    const before = this.#conflicts;
    this.#conflicts = [...conflicts];
    if (this.#conflicts.join() !== before.join())
      this.#onConflictsChanged(this.#conflicts.filter((port) => !before.includes(port)));
    this.#reserved = new Set([...desired].filter((port) => !conflicts.has(port)));
    if (conflicts.size === 0) return state;
    const isReserved = (port: PublishedPort) => !conflicts.has(portName(port));
    const networks = state.networks.map((network) =>
      network.published === undefined ? network : { ...network, published: network.published.filter(isReserved) },
    );
    return { ...state, networks };
  }
}

function portName({ protocol, published }: PublishedPort): string {
  return `${protocol}/${published}`;
}
