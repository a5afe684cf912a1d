import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type Clock, messageOf, sleep } from '../../../base/index.ts';
import type { EngineEndpoint, EngineLink, EngineSubnet, NetworkDriver } from '../../../engine/docker/index.ts';
import { macOf, NO_SERVICE } from '../../../model/index.ts';
import type { NodeNetworks, RunOnText } from '../../../network/index.ts';
import type { Log } from '../../context.ts';
import { nodeError } from '../../errors.ts';
import type { HandRunContainers } from './standalone-containers.ts';

/** How often it is looked whether the engine has made a container's namespace, ms: from then on it has tens of them left to do. */
const LOOK_EVERY_MS = 5;
/** An engine that has not made it by then has given up. */
const MOST_LOOKS = 12_000;

export interface ContainerLinksOptions {
  readonly networks: Pick<NodeNetworks, 'handLink' | 'isPlaced' | 'rulesFor' | 'taskAt'>;
  /** Gives addresses to whoever is no task. */
  readonly handRun: Pick<HandRunContainers, 'takeAddress' | 'releaseAddress'>;
  readonly run: RunOnText;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Connects containers whose namespaces a Docker Engine makes. The engine itself puts links, addresses and routes into them before the first
 * instruction; the rules by which services are reached are there while it still prepares the rest.
 */
export class ContainerLinks implements NetworkDriver {
  readonly #options: ContainerLinksOptions;
  /** Addresses of containers whose namespaces are not made yet, by their paths. */
  readonly #expected = new Map<string, string[]>();

  constructor(options: ContainerLinksOptions) {
    this.#options = options;
  }

  /** Of a task the agent names its address; who is started by hand is given one by the cluster. */
  async takeAddress(subnet: EngineSubnet, wanted: string | undefined): Promise<string> {
    const { handRun, networks } = this.#options;
    const task = wanted === undefined ? undefined : networks.taskAt(wanted);
    if (wanted === undefined || task === undefined || task.ServiceID === NO_SERVICE)
      return await handRun.takeAddress(subnet, wanted);
    if (networks.isPlaced(wanted)) throw nodeError('address-in-use');
    return `${wanted}/${subnet.subnet.split('/')[1]}`;
  }

  releaseAddress(_subnet: EngineSubnet, address: string): Promise<void> {
    return this.#options.handRun.releaseAddress(address);
  }

  macAddress(addresses: readonly string[]): string {
    return macOf(addresses);
  }

  async connect({ id, addresses }: EngineEndpoint, namespace: string): Promise<EngineLink> {
    const { networks } = this.#options;
    const [address = ''] = addresses;
    const device = deviceOf(id);
    const { gateway, routes } = await networks.handLink(address, device);
    await this.#expect(namespace, address);
    return { device, ...(gateway !== undefined && { gateway }), routes };
  }

  async disconnect(endpointId: string): Promise<void> {
    await this.#options.run(['sh', '-s'], `ip link delete ${deviceOf(endpointId)} 2> /dev/null || true\n`);
  }

  /** One that is there has its rules already, or gets them with all others. */
  async #expect(namespace: string, address: string): Promise<void> {
    const expected = this.#expected.get(namespace);
    if (expected !== undefined) {
      expected.push(address);
      return;
    }
    if (await isMounted(namespace)) return;
    this.#expected.set(namespace, [address]);
    void this.#giveRules(namespace);
  }

  async #giveRules(namespace: string): Promise<void> {
    const { clock, log, networks, run } = this.#options;
    try {
      for (let look = 0; look < MOST_LOOKS && !(await isMounted(namespace)); look++) await sleep(clock, LOOK_EVERY_MS);
      const addresses = this.#expected.get(namespace) ?? [];
      await run(['nsenter', `--net=${namespace}`, 'nft', '-f', '-'], networks.rulesFor(addresses));
    } catch (error) {
      log.warn({ namespace, error: messageOf(error) }, 'container without the rules of its networks for now');
    } finally {
      this.#expected.delete(namespace);
    }
  }
}

/** The engine makes a file first, and mounts the namespace over it. */
async function isMounted(path: string): Promise<boolean> {
  const [file, around] = await Promise.all([
    stat(path).catch(() => undefined),
    stat(dirname(path)).catch(() => undefined),
  ]);
  return file !== undefined && file.dev !== around?.dev;
}

/** Where the engine finds the container's end, and leaves it when the container is gone. Beside those that are kept as planned. */
function deviceOf(endpointId: string): string {
  return `rd${endpointId.slice(0, 12)}`;
}
