import { Semaphore } from '../base/index.ts';
import type { NetworkId, NetworkSettings } from '../model/index.ts';
import type { NetworkKernel, RunWithInput } from './kernel/kernel.ts';
import { deviceLinkStages, deviceOptions, freeAddress, gatewayOf } from './plan/device-link.ts';
import { stripPrefixLength } from './plan/names.ts';

export interface DeviceLinksOptions {
  readonly run: RunWithInput;
  readonly kernel: Pick<NetworkKernel, 'apply'>;
  /** Lists the namespaces of this daemon's tasks. */
  readonly namespaces: () => Promise<readonly string[]>;
}

export interface DeviceLinkRequest {
  readonly namespace: string;
  /** The index of the task's interface, such as 0 for `eth0`. */
  readonly interface: number;
  readonly network: NetworkId;
  readonly driver: string;
  readonly settings: NetworkSettings;
  /** What the task sends through the network's router: all external traffic, only replies, or nothing. */
  readonly routing: 'default' | 'replies' | 'none';
}

/** The routing table of a link is this number plus its index. It is far from the tables that VPN clients use. */
const FIRST_TABLE = 7_200;

/**
 * Creates macvlan and ipvlan links for tasks and allocates their addresses on this node. The kernel is the only record
 * of which addresses are in use.
 */
export class DeviceLinks {
  readonly #options: DeviceLinksOptions;
  /** The last address allocated from each pool. Allocation continues after it, to delay the reuse of addresses. */
  readonly #lastAllocated = new Map<string, string>();
  /** Serializes `connect` calls, because concurrent calls would allocate the same address. */
  readonly #mutex = new Semaphore(1);

  constructor(options: DeviceLinksOptions) {
    this.#options = options;
  }

  /** Resolves when the link exists. Rejects if it cannot be created on this node. */
  connect(request: DeviceLinkRequest): Promise<void> {
    return this.#mutex.run(() => this.#connect(request));
  }

  async #connect(request: DeviceLinkRequest): Promise<void> {
    const { namespace, network, driver, settings, routing } = request;
    const name = `eth${request.interface}`;
    const options = deviceOptions(driver, settings);
    const inUse = await this.#addressesInUse();
    if (inUse.some((entry) => entry.namespace === namespace && entry.device === name)) return;
    const usedAddresses = new Set(inUse.map(({ address }) => address));
    const pools = settings.IPAM?.Config?.length ? settings.IPAM.Config : [{}];
    const addresses = pools.map((pool) => {
      const key = `${network} ${pool.Subnet}`;
      const address = freeAddress(pool, usedAddresses, this.#lastAllocated.get(key));
      this.#lastAllocated.set(key, stripPrefixLength(address));
      return address;
    });
    const routes = {
      gateways: routing === 'none' ? [] : pools.map(gatewayOf),
      ...(routing === 'replies' && { table: FIRST_TABLE + request.interface }),
    };
    await this.#options.kernel.apply(deviceLinkStages({ namespace, name, ...options, addresses, ...routes }));
  }

  /** Lists the addresses of all tasks of this daemon. Runs `ip` once per task, which takes about 1 ms. */
  async #addressesInUse(): Promise<
    ReadonlyArray<{ readonly namespace: string; readonly device: string; readonly address: string }>
  > {
    const names = (await this.#options.namespaces()).join(' ');
    // Errors are ignored, because a namespace may have been removed in the meantime.
    const script = `for n in ${names}; do ip -n $n -o address show scope global 2> /dev/null | sed "s/^/$n /"; done\n`;
    return (await this.#options.run(['sh', '-s'], script)).split('\n').flatMap((line) => {
      // `NAMESPACE 2: eth0    inet 192.0.2.64/24 brd …`
      const [namespace = '', , device = '', , address = ''] = line.split(/\s+/);
      return address === '' ? [] : [{ namespace, device, address: stripPrefixLength(address) }];
    });
  }
}
