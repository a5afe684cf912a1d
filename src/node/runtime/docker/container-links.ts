import type { EngineEndpoint, EngineLink, EngineSubnet, NetworkDriver } from '../../../engine/docker/index.ts';
import { deriveMac, NO_SERVICE } from '../../../model/index.ts';
import { NAME_SERVER, type NodeNetworks, type RunWithInput } from '../../../network/index.ts';
import { nodeError } from '../../errors.ts';
import type { StandaloneContainers } from './standalone-containers.ts';

export interface ContainerLinksOptions {
  readonly networks: Pick<NodeNetworks, 'createEngineLink' | 'hasContainer' | 'taskByAddress'>;
  /** Allocates addresses for standalone containers. */
  readonly standalone: Pick<StandaloneContainers, 'takeAddress' | 'releaseAddress'>;
  /** Frees an address whose container has exited before the engine has reported it. */
  readonly forgetIfExited: (address: string) => Promise<void>;
  /** Stops reconciling the namespace of the container with this address, until the engine's next event for it. */
  readonly suspend: (address: string) => void;
  readonly run: RunWithInput;
}

/**
 * Network driver for containers whose network namespaces are created by a Docker Engine.
 *
 * The engine adds links, addresses and routes before the container process starts.
 */
export class ContainerLinks implements NetworkDriver {
  readonly #options: ContainerLinksOptions;
  /** The namespace of each standalone endpoint that was given the route to the DNS server. */
  readonly #dnsRoutes = new Map<string, string>();

  constructor(options: ContainerLinksOptions) {
    this.#options = options;
  }

  /** A task requests the address that the agent specified. The managers allocate one for a standalone container. */
  async allocateAddress(subnet: EngineSubnet, requested: string | undefined): Promise<string> {
    const { standalone, networks, forgetIfExited } = this.#options;
    const task = requested === undefined ? undefined : networks.taskByAddress(requested);
    if (requested === undefined || task === undefined || task.ServiceID === NO_SERVICE)
      return await standalone.takeAddress(subnet, requested);
    // A new network can reuse the subnet of one that was just removed, and with it the addresses of its containers.
    await forgetIfExited(requested);
    if (networks.hasContainer(requested)) throw nodeError('address-in-use');
    return `${requested}/${subnet.subnet.split('/')[1]}`;
  }

  releaseAddress(_subnet: EngineSubnet, address: string): Promise<void> {
    return this.#options.standalone.releaseAddress(address);
  }

  macAddress(addresses: readonly string[]): string {
    return deriveMac(addresses);
  }

  /** As in Swarm, a standalone container gets its default route from the engine, which publishes its ports there. */
  async connect({ id, addresses }: EngineEndpoint, namespacePath: string): Promise<EngineLink> {
    const { networks } = this.#options;
    const [address = ''] = addresses;
    const device = deviceName(id);
    const { gateway, ipv6Gateway, routes } = await networks.createEngineLink(address, device);
    if (networks.taskByAddress(address.split('/')[0] ?? '')?.ServiceID !== NO_SERVICE)
      return {
        device,
        ...(gateway !== undefined && { gateway }),
        ...(ipv6Gateway !== undefined && { ipv6Gateway }),
        routes,
      };
    const link = { device, usesEngineGateway: gateway !== undefined, routes };
    // The engine fails to connect a network whose route already exists.
    if (await this.#hasDnsRoute(namespacePath))
      return { ...link, routes: routes.filter(({ to }) => to !== `${NAME_SERVER}/32`) };
    this.#dnsRoutes.set(id, namespacePath);
    return link;
  }

  async #hasDnsRoute(namespacePath: string): Promise<boolean> {
    if ([...this.#dnsRoutes.values()].includes(namespacePath)) return true;
    // An earlier daemon may have connected the container.
    const script = '[ ! -e "$0" ] || nsenter --net="$0" ip -4 route show table all';
    const routes = await this.#options.run(['sh', '-c', script, namespacePath], '');
    return routes.split('\n').some((route) => route.startsWith(`${NAME_SERVER} `));
  }

  /**
   * The engine reports a container's exit only after it has removed the links, which would look like drift until then. A
   * task leaves all its networks together. A standalone container may stay on its other networks.
   */
  leave({ addresses: [first = ''] }: EngineEndpoint): void {
    const { networks, suspend } = this.#options;
    const [address = ''] = first.split('/');
    if (networks.taskByAddress(address)?.ServiceID !== NO_SERVICE) suspend(address);
  }

  async disconnect(endpointId: string): Promise<void> {
    this.#dnsRoutes.delete(endpointId);
    await this.#options.run(['sh', '-s'], `ip link delete ${deviceName(endpointId)} 2> /dev/null || true\n`);
  }
}

/**
 * Name of the container's end of the link while it is in the host namespace, before the container starts and after it
 * exits. The prefix distinguishes it from the devices that the network plan manages.
 */
function deviceName(endpointId: string): string {
  return `rd${endpointId.slice(0, 12)}`;
}
