import type { PortConfig, ServiceId } from '../../model/index.ts';
import { portKey } from '../../model/index.ts';
import { NumberSpace } from './number-space.ts';

/** Ports that the cluster chooses by itself, as Swarm. */
const FIRST_DYNAMIC_PORT = 30_000;
const LAST_DYNAMIC_PORT = 32_767;

type Protocol = NonNullable<PortConfig['Protocol']>;
const protocols: readonly Protocol[] = ['tcp', 'udp', 'sctp'];

/** A service's hold on ports: those on every node are its alone; those of single nodes only keep the cluster from choosing them. */
interface Holding {
  readonly ingress: readonly string[];
  readonly numbers: ReadonlyArray<readonly [Protocol, number]>;
}

const nothing: Holding = { ingress: [], numbers: [] };

/** Which service has which published ports, each protocol for itself. Reading a service again replaces its entry. */
export class PortBooks {
  readonly #held = new Map<ServiceId, Holding>();
  readonly #owners = new Map<string, ServiceId>();
  #spaces = newSpaces();

  clear(): void {
    this.#held.clear();
    this.#owners.clear();
    this.#spaces = newSpaces();
  }

  /** What a service has now. */
  hold(id: ServiceId, ports: readonly PortConfig[], isFirstReading = false): void {
    const before = this.#held.get(id) ?? nothing;
    if (before === nothing && ports.length === 0) return;
    const holding = holdingOf(ports);
    for (const [protocol, number] of holding.numbers) {
      if (isFirstReading) this.#spaces[protocol].restore(number);
      else this.#spaces[protocol].claim(number);
    }
    for (const [protocol, number] of before.numbers) this.#spaces[protocol].release(number);
    for (const key of before.ingress) if (this.#owners.get(key) === id) this.#owners.delete(key);
    for (const key of holding.ingress) if (!this.#owners.has(key)) this.#owners.set(key, id);
    if (ports.length === 0) this.#held.delete(id);
    else this.#held.set(id, holding);
  }

  /** The service that has a port on every node. */
  ownerOf(port: PortConfig): ServiceId | undefined {
    return this.#owners.get(portKey(port));
  }

  /** A port that nobody has, not noted as taken beyond this call's caller until `hold`; `undefined` when all are taken. */
  choose(protocol: Protocol): number | undefined {
    return this.#spaces[protocol].take();
  }

  /** Gives back what `choose` gave. */
  unchoose(protocol: Protocol, number: number): void {
    this.#spaces[protocol].release(number);
  }
}

function newSpaces(): Readonly<Record<Protocol, NumberSpace>> {
  const space = () => new NumberSpace(FIRST_DYNAMIC_PORT, LAST_DYNAMIC_PORT);
  return { tcp: space(), udp: space(), sctp: space() };
}

function holdingOf(ports: readonly PortConfig[]): Holding {
  const fixed = ports.filter(({ PublishedPort = 0 }) => PublishedPort !== 0);
  return {
    ingress: fixed.filter(({ PublishMode }) => PublishMode !== 'host').map(portKey),
    numbers: fixed.map(({ Protocol: protocol, PublishedPort = 0 }) => [
      protocols.find((known) => known === protocol) ?? 'tcp',
      PublishedPort,
    ]),
  };
}
