import type { PortConfig, ServiceId } from '../../../model/index.ts';
import { portKey } from '../../../model/index.ts';
import { NumberSpace } from './number-space.ts';

/** Start of the range for dynamically published ports, as in SwarmKit. */
const FIRST_DYNAMIC_PORT = 30_000;
const LAST_DYNAMIC_PORT = 32_767;

type Protocol = NonNullable<PortConfig['Protocol']>;
const protocols: readonly Protocol[] = ['tcp', 'udp', 'sctp'];

/** A service's ports. Ingress ports are exclusive to it, while host ports are only excluded from dynamic allocation. */
interface ServicePorts {
  readonly ingress: readonly string[];
  readonly numbers: ReadonlyArray<readonly [Protocol, number]>;
}

const noPorts: ServicePorts = { ingress: [], numbers: [] };

/** Tracks the published ports of each service, per protocol. Updating a service replaces its entry. */
export class PortState {
  readonly #byService = new Map<ServiceId, ServicePorts>();
  readonly #owners = new Map<string, ServiceId>();
  #spaces = newSpaces();

  clear(): void {
    this.#byService.clear();
    this.#owners.clear();
    this.#spaces = newSpaces();
  }

  setOwned(id: ServiceId, ports: readonly PortConfig[], isInitialLoad = false): void {
    const before = this.#byService.get(id) ?? noPorts;
    if (before === noPorts && ports.length === 0) return;
    const owned = servicePorts(ports);
    for (const [protocol, number] of owned.numbers) {
      if (isInitialLoad) this.#spaces[protocol].restore(number);
      else this.#spaces[protocol].claim(number);
    }
    for (const [protocol, number] of before.numbers) this.#spaces[protocol].release(number);
    for (const key of before.ingress) if (this.#owners.get(key) === id) this.#owners.delete(key);
    for (const key of owned.ingress) if (!this.#owners.has(key)) this.#owners.set(key, id);
    if (ports.length === 0) this.#byService.delete(id);
    else this.#byService.set(id, owned);
  }

  /** Returns the service that publishes a port in ingress mode. */
  ownerOf(port: PortConfig): ServiceId | undefined {
    return this.#owners.get(portKey(port));
  }

  /** Allocates a dynamic port, or returns `undefined` if none is free. The port has no owner until `setOwned`. */
  allocate(protocol: Protocol): number | undefined {
    return this.#spaces[protocol].allocate();
  }

  /** Releases a port returned by `allocate`. */
  deallocate(protocol: Protocol, number: number): void {
    this.#spaces[protocol].release(number);
  }
}

function newSpaces(): Readonly<Record<Protocol, NumberSpace>> {
  const space = () => new NumberSpace(FIRST_DYNAMIC_PORT, LAST_DYNAMIC_PORT);
  return { tcp: space(), udp: space(), sctp: space() };
}

function servicePorts(ports: readonly PortConfig[]): ServicePorts {
  const fixed = ports.filter(({ PublishedPort = 0 }) => PublishedPort !== 0);
  return {
    ingress: fixed.filter(({ PublishMode }) => PublishMode !== 'host').map(portKey),
    numbers: fixed.map(({ Protocol: protocol, PublishedPort = 0 }) => [
      protocols.find((candidate) => candidate === protocol) ?? 'tcp',
      PublishedPort,
    ]),
  };
}
