import { type Log, messageOf, Semaphore } from '../../base/index.ts';
import { inNamespace, type RunWithInput } from '../kernel/kernel.ts';
import type { DesiredNetwork } from '../plan/desired-state.ts';
import { familyOf, HOST_NAMESPACE, isIpv4, sandboxName, stripPrefixLength } from '../plan/names.ts';
import { NAME_SERVER, UPLINK_SUBNET } from '../plan/uplink.ts';
import { type BalancedFlow, type Connection, parseFlows, parseSockets } from './listings.ts';
import { solicitAcks } from './solicit-acks.ts';

/** A node with hundreds of tasks runs one command for each of them. */
const MAX_COMMANDS = 8;
/** The kernel limits the size of a socket filter. */
const MAX_FILTER_ADDRESSES = 200;

const KILL_SOCKETS = ['ss', '--kill', '--tcp', '--numeric', '--no-header'];

/** Tasks on one network, which may run on any node. */
export interface ResetTarget {
  readonly network: DesiredNetwork;
  /** The tasks' addresses, without prefix lengths. */
  readonly addresses: readonly string[];
}

/** A connection that was reset on this node. The target may still consider it open. */
export interface ClosedConnection extends Connection {
  /** The namespace of the task that had the local end. Clients of published ports and the HTTP proxy have none. */
  readonly namespace?: string | undefined;
}

export interface ResetterOptions {
  readonly owner: string;
  readonly run: RunWithInput;
  /** Whether a named network namespace exists. */
  readonly hasNamespace: (name: string) => boolean;
  readonly log: Pick<Log, 'warn'>;
}

/**
 * Resets this node's TCP connections to given tasks, whether or not those tasks are reachable. The caller decides when.
 * No method rejects: a failed command is logged, and the other connections are still reset.
 * See docs/design/networking.md#connection-resets.
 */
export class ConnectionResetter {
  readonly #options: ResetterOptions;
  readonly #commands = new Semaphore(MAX_COMMANDS);

  constructor(options: ResetterOptions) {
    this.#options = options;
  }

  /**
   * Resets the connections that reach the target through a VIP, a published port or the HTTP ingress. An attempt to
   * connect is balanced again instead, so remove the target from the load balancers first.
   */
  async resetBalanced(target: ResetTarget): Promise<readonly ClosedConnection[]> {
    // The source distinguishes the proxy's connections from those with an outside host that has the same address as a task.
    const fromHost = this.#killSockets(HOST_NAMESPACE, [UPLINK_SUBNET, NAME_SERVER], target.addresses.filter(isIpv4));
    return (await Promise.all([fromHost, this.#resetFlows(target)])).flat();
  }

  /** Resets the connections between local tasks and the target's own addresses, whichever side opened them. */
  async resetDirect({ network, addresses }: ResetTarget): Promise<readonly ClosedConnection[]> {
    // Tasks cannot reach each other on the ingress network.
    if (network.published !== undefined) return [];
    const closed = network.tasks.map(async ({ namespace, addresses: sources }) => {
      const connections = await this.#killSockets(namespace, sources.map(stripPrefixLength), addresses);
      return connections.map((connection) => ({ ...connection, namespace }));
    });
    return (await Promise.all(closed)).flat();
  }

  /** Resets the target's ends of the closed connections with local tasks. The target must be reachable. */
  async resetRemoteEnds(closed: readonly ClosedConnection[]): Promise<void> {
    const sent = [...Map.groupBy(closed, ({ namespace }) => namespace)].flatMap(([namespace, connections]) =>
      namespace === undefined ? [] : this.#solicitAcks(namespace, connections),
    );
    await Promise.all(sent);
  }

  async #resetFlows({ network, addresses }: ResetTarget): Promise<readonly ClosedConnection[]> {
    const sandbox = sandboxName(this.#options.owner, network.id);
    const deletions = [...Map.groupBy(addresses, familyOf)].map(([family, backends]) =>
      this.#deleteFlows(sandbox, family, new Set(backends)),
    );
    const flows = (await Promise.all(deletions)).flat().filter(({ isConnecting }) => !isConnecting);
    const clients = flows.map(({ toClient }) => toClient);
    await this.#solicitAcks(sandbox, clients);
    const namespaces = new Map(
      network.tasks.flatMap((task) => task.addresses.map((address) => [stripPrefixLength(address), task.namespace])),
    );
    return flows.map(({ toBackend }) => ({ ...toBackend, namespace: namespaces.get(toBackend.local.address) }));
  }

  /** Each deletion scans the kernel's whole table, so the backends without open flows are skipped. */
  async #deleteFlows(sandbox: string, family: 4 | 6, backends: ReadonlySet<string>): Promise<readonly BalancedFlow[]> {
    const filter = ['-f', `ipv${family}`, '-p', 'tcp', '--dst-nat'];
    const flows = parseFlows(await this.#run(sandbox, ['conntrack', '-L', ...filter]), backends);
    const used = new Set(flows.map(({ toBackend }) => toBackend.remote.address));
    const deleted = [...used].map((backend) => this.#run(sandbox, ['conntrack', '-D', '-r', backend, ...filter]));
    return parseFlows((await Promise.all(deleted)).join('\n'), backends);
  }

  /** On a kernel without `CONFIG_INET_DIAG_DESTROY`, `ss` closes and prints nothing. `ruche doctor` reports that. */
  async #killSockets(
    namespace: string,
    sources: readonly string[],
    destinations: readonly string[],
  ): Promise<readonly Connection[]> {
    const listings: string[] = [];
    for (let start = 0; start < destinations.length; start += MAX_FILTER_ADDRESSES) {
      const batch = destinations.slice(start, start + MAX_FILTER_ADDRESSES);
      const filter = [...anyOf('src', sources), 'and', ...anyOf('dst', batch)];
      listings.push(await this.#run(namespace, [...KILL_SOCKETS, ...filter]));
    }
    return listings.flatMap(parseSockets);
  }

  async #solicitAcks(namespace: string, connections: readonly Connection[]): Promise<void> {
    if (connections.length === 0) return;
    await this.#attempt(namespace, () => solicitAcks(`/run/netns/${namespace}`, connections));
  }

  /** Returns the command's output, or nothing if it failed. */
  async #run(namespace: string, command: readonly string[]): Promise<string> {
    const prefix = inNamespace(namespace === HOST_NAMESPACE ? undefined : namespace);
    return (await this.#attempt(namespace, () => this.#options.run([...prefix, ...command], ''))) ?? '';
  }

  /** Logs a failure, unless the namespace is missing. A task that has not started or has exited has none. */
  async #attempt<Result>(namespace: string, work: () => Promise<Result>): Promise<Result | undefined> {
    const { hasNamespace, log } = this.#options;
    try {
      return await this.#commands.run(work);
    } catch (error) {
      if (namespace === HOST_NAMESPACE || hasNamespace(namespace))
        log.warn({ error: messageOf(error) }, 'failed to reset connections');
      return undefined;
    }
  }
}

/** Returns the words of an `ss` filter that matches any of the addresses. */
function anyOf(side: 'src' | 'dst', addresses: readonly string[]): readonly string[] {
  const terms = addresses.flatMap((address) => ['or', side, isIpv4(address) ? address : `[${address}]`]);
  return ['(', ...terms.slice(1), ')'];
}
