import type { PortConfig, Service } from '../../model/index.ts';

export type PublishMode = 'ingress' | 'host';

/** Which services publish which ports, by what they ask for and by what they were given: `tcp/8080`, as `portKey` writes it. */
export class PublishedPorts {
  readonly #services = new Map<string, Map<string, PublishMode>>();

  /** Ids of services and how they publish the port; on every node wins. */
  of(key: string): ReadonlyMap<string, PublishMode> {
    return this.#services.get(key) ?? none;
  }

  replace(before: Service | undefined, after: Service | undefined): void {
    if (before?.Spec === after?.Spec && before?.Endpoint === after?.Endpoint) return;
    if (before !== undefined) for (const key of portsOf(before).keys()) this.#remove(key, before.ID);
    if (after !== undefined) for (const [key, mode] of portsOf(after)) this.#add(key, after.ID, mode);
  }

  #add(key: string, id: string, mode: PublishMode): void {
    const services = this.#services.get(key);
    if (services === undefined) this.#services.set(key, new Map([[id, mode]]));
    else services.set(id, mode);
  }

  #remove(key: string, id: string): void {
    const services = this.#services.get(key);
    services?.delete(id);
    if (services?.size === 0) this.#services.delete(key);
  }
}

const none: ReadonlyMap<string, PublishMode> = new Map();

/** `tcp/8080` */
export function portKey({ Protocol: protocol = 'tcp', PublishedPort: port = 0 }: PortConfig): string {
  return `${protocol}/${port}`;
}

function portsOf({ Spec, Endpoint }: Service): ReadonlyMap<string, PublishMode> {
  const wanted = Spec.EndpointSpec?.Ports;
  const given = Endpoint?.Ports;
  if (wanted === undefined && given === undefined) return none;
  const ports = new Map<string, PublishMode>();
  for (const port of [...(wanted ?? []), ...(given ?? [])]) {
    if ((port.PublishedPort ?? 0) === 0) continue;
    const key = portKey(port);
    if (port.PublishMode !== 'host') ports.set(key, 'ingress');
    else if (!ports.has(key)) ports.set(key, 'host');
  }
  return ports;
}
