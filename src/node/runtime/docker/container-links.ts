import type { EngineEndpoint, EngineLink, EngineSubnet, NetworkDriver } from '../../../engine/docker/index.ts';
import { deriveMac, NO_SERVICE } from '../../../model/index.ts';
import type { NodeNetworks, RunWithInput } from '../../../network/index.ts';
import { nodeError } from '../../errors.ts';
import type { StandaloneContainers } from './standalone-containers.ts';

export interface ContainerLinksOptions {
  readonly networks: Pick<NodeNetworks, 'createEngineLink' | 'hasContainer' | 'taskByAddress'>;
  /** Allocates addresses for standalone containers. */
  readonly standalone: Pick<StandaloneContainers, 'takeAddress' | 'releaseAddress'>;
  /** Frees an address whose container has exited before the engine has reported it. */
  readonly forgetIfExited: (address: string) => Promise<void>;
  readonly run: RunWithInput;
}

/**
 * Network driver for containers whose network namespaces are created by a Docker Engine.
 *
 * The engine adds links, addresses and routes before the container process starts.
 */
export class ContainerLinks implements NetworkDriver {
  readonly #options: ContainerLinksOptions;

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

  async connect({ id, addresses }: EngineEndpoint): Promise<EngineLink> {
    const { networks } = this.#options;
    const [address = ''] = addresses;
    const device = deviceName(id);
    const { gateway, routes } = await networks.createEngineLink(address, device);
    return { device, ...(gateway !== undefined && { gateway }), routes };
  }

  async disconnect(endpointId: string): Promise<void> {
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
