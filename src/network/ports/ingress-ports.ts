import { type KnownNetworks, type PublishedPort, relayedPorts } from '../plan/desired-state.ts';
import type { PortClaims } from './reservations.ts';

const OWNER = 'the cluster';

/** The ports that every node publishes, as far as this one can have them: a port at which a program of the machine listens stays its own. */
export class ClusterPorts {
  readonly #claims: Pick<PortClaims, 'claim' | 'release'>;
  readonly #onKept: (anew: readonly string[]) => void;
  #claimed: ReadonlySet<string> = new Set();
  #kept: readonly string[] = [];

  /** `onKept` hears when `kept` has changed, and which ports were not among them before. */
  constructor(claims: Pick<PortClaims, 'claim' | 'release'>, onKept: (anew: readonly string[]) => void) {
    this.#claims = claims;
    this.#onKept = onKept;
  }

  /** Those that programs of the machine keep, as `tcp/22`. */
  get kept(): readonly string[] {
    return this.#kept;
  }

  /** Claims what is published from now on, and gives up the rest. Gives what is known without the ports that are kept. */
  async claim(known: KnownNetworks): Promise<KnownNetworks> {
    const wanted = new Set([
      ...known.networks.flatMap(({ published = [] }) => published.map(portName)),
      ...relayedPorts(known),
    ]);
    this.#claims.release([...this.#claimed].filter((port) => !wanted.has(port)));
    this.#claimed = new Set([...this.#claimed].filter((port) => wanted.has(port)));
    const kept = await this.#claims.claim(OWNER, [...wanted]);
    const before = this.#kept;
    this.#kept = [...kept];
    if (this.#kept.join() !== before.join()) this.#onKept(this.#kept.filter((port) => !before.includes(port)));
    this.#claimed = new Set([...wanted].filter((port) => !kept.has(port)));
    if (kept.size === 0) return known;
    const isClaimed = (port: PublishedPort) => !kept.has(portName(port));
    const networks = known.networks.map((network) =>
      network.published === undefined ? network : { ...network, published: network.published.filter(isClaimed) },
    );
    return { ...known, networks };
  }
}

function portName({ protocol, published }: PublishedPort): string {
  return `${protocol}/${published}`;
}
