import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type Clock, messageOf, sleep } from '../../../base/index.ts';
import type { EngineEndpoint, EngineLink, EngineSubnet, NetworkDriver } from '../../../engine/docker/index.ts';
import { deriveMac, NO_SERVICE } from '../../../model/index.ts';
import type { NodeNetworks, RunWithInput } from '../../../network/index.ts';
import type { Log } from '../../context.ts';
import { nodeError } from '../../errors.ts';
import type { StandaloneContainers } from './standalone-containers.ts';

/** How often to check for a container's namespace. The container starts tens of milliseconds after it exists. */
const POLL_INTERVAL_MS = 5;
/** Polling stops after one minute, because by then the engine has given up on the container. */
const MAX_POLLS = 12_000;

export interface ContainerLinksOptions {
  readonly networks: Pick<NodeNetworks, 'createEngineLink' | 'hasContainer' | 'rulesFor' | 'taskByAddress'>;
  /** Allocates addresses for standalone containers. */
  readonly standalone: Pick<StandaloneContainers, 'takeAddress' | 'releaseAddress'>;
  /** Frees an address whose container has exited before the engine has reported it. */
  readonly forgetIfExited: (address: string) => Promise<void>;
  readonly run: RunWithInput;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Network driver for containers whose network namespaces are created by a Docker Engine.
 *
 * The engine adds links, addresses and routes before the container process starts. This class installs the service
 * load-balancing rules while the engine is still setting up the container.
 */
export class ContainerLinks implements NetworkDriver {
  readonly #options: ContainerLinksOptions;
  /** Addresses of containers whose namespaces do not exist yet, keyed by namespace path. */
  readonly #pendingAddresses = new Map<string, string[]>();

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

  async connect({ id, addresses }: EngineEndpoint, namespace: string): Promise<EngineLink> {
    const { networks } = this.#options;
    const [address = ''] = addresses;
    const device = deviceName(id);
    const { gateway, routes } = await networks.createEngineLink(address, device);
    await this.#scheduleRules(namespace, address);
    return { device, ...(gateway !== undefined && { gateway }), routes };
  }

  async disconnect(endpointId: string): Promise<void> {
    await this.#options.run(['sh', '-s'], `ip link delete ${deviceName(endpointId)} 2> /dev/null || true\n`);
  }

  /**
   * Installs the rules as soon as the namespace exists. An existing namespace already has its rules, or receives them
   * with the next full update.
   */
  async #scheduleRules(namespace: string, address: string): Promise<void> {
    const pending = this.#pendingAddresses.get(namespace);
    if (pending !== undefined) {
      pending.push(address);
      return;
    }
    if (await isMounted(namespace)) return;
    this.#pendingAddresses.set(namespace, [address]);
    void this.#installRules(namespace);
  }

  async #installRules(namespace: string): Promise<void> {
    const { clock, log, networks, run } = this.#options;
    try {
      for (let attempt = 0; attempt < MAX_POLLS && !(await isMounted(namespace)); attempt++)
        await sleep(clock, POLL_INTERVAL_MS);
      const addresses = this.#pendingAddresses.get(namespace) ?? [];
      await run(['nsenter', `--net=${namespace}`, 'nft', '-f', '-'], networks.rulesFor(addresses));
    } catch (error) {
      log.warn(
        { namespace, error: messageOf(error) },
        'failed to install network rules in the container; they will be installed later',
      );
    } finally {
      this.#pendingAddresses.delete(namespace);
    }
  }
}

/** The engine first creates an empty file and then mounts the namespace over it. */
async function isMounted(path: string): Promise<boolean> {
  const [file, parent] = await Promise.all([
    stat(path).catch(() => undefined),
    stat(dirname(path)).catch(() => undefined),
  ]);
  return file !== undefined && file.dev !== parent?.dev;
}

/**
 * Name of the container's end of the link while it is in the host namespace, before the container starts and after it
 * exits. The prefix distinguishes it from the devices that the network plan manages.
 */
function deviceName(endpointId: string): string {
  return `rd${endpointId.slice(0, 12)}`;
}
