import { randomBytes } from 'node:crypto';
import { succeed, waitFor } from './command.ts';

/**
 * A private network namespace, by default with only loopback. It lets a daemon listen on the default port on all
 * addresses without conflicting with other daemons on this host.
 */
export class NetworkNamespace {
  readonly name: string;
  /** The namespace's address on the shared bridge, or `undefined` if it is not attached to one. */
  readonly host: string | undefined;
  /** Set behind NAT, to the namespace's own address that `host` is mapped to. */
  readonly privateHost: string | undefined;

  private constructor(name: string, host?: string, privateHost?: string) {
    this.privateHost = privateHost;
    this.name = name;
    this.host = host;
  }

  /**
   * Creates `count` namespaces attached to one bridge, like hosts on a LAN. The bridge has its own namespace, which is
   * the last element of the result. Its name is the prefix of the other names.
   */
  static async createBridged(
    count: number,
    bridgeNamespace = `ruche-e2e-${randomBytes(6).toString('hex')}`,
  ): Promise<readonly NetworkNamespace[]> {
    const hosts = Array.from(
      { length: count },
      (_, index) => new NetworkNamespace(`${bridgeNamespace}-${index + 1}`, `198.51.100.${index + 1}`),
    );
    const all = [...hosts, new NetworkNamespace(bridgeNamespace)];
    const batch = async (lines: readonly string[], ...where: readonly string[]) =>
      succeed('ip', [...where, '-batch', '-'], { input: lines.map((line) => `${line}\n`).join('') });
    await batch(all.map(({ name }) => `netns add ${name}`));
    await batch(
      hosts.map(
        ({ name }, index) => `link add p${index} netns ${bridgeNamespace} type veth peer name eth0 netns ${name}`,
      ),
    );
    const ports = hosts.map((_, index) => `link set p${index} master br0 up`);
    const bridge = ['link add br0 type bridge', ...ports, 'link set br0 up', 'address add 198.51.100.100/24 dev br0'];
    await batch(bridge, '-n', bridgeNamespace);
    for (const { name, host } of hosts)
      await batch(['link set lo up', `address add ${host}/24 dev eth0`, 'link set eth0 up'], '-n', name);
    for (const host of hosts) await host.waitForLinkUp('eth0');
    return all;
  }

  static async create(): Promise<NetworkNamespace> {
    const name = `ruche-e2e-${randomBytes(6).toString('hex')}`;
    await succeed('ip', ['netns', 'add', name]);
    await succeed('ip', ['-n', name, 'link', 'set', 'lo', 'up']);
    return new NetworkNamespace(name);
  }

  /** Wraps an existing namespace that its creator is responsible for deleting. */
  static fromExisting(name: string, host: string, privateHost?: string): NetworkNamespace {
    return new NetworkNamespace(name, host, privateHost);
  }

  /** The command prefix that runs a program in this namespace, with the same PID. */
  get nsenterPrefix(): readonly string[] {
    return ['nsenter', `--net=/run/netns/${this.name}`];
  }

  /**
   * Waits until a link is operationally up. The kernel can take a second to detect the carrier, and programs do not see
   * the link's addresses until then.
   */
  async waitForLinkUp(link: string): Promise<void> {
    const showLink = () => succeed('ip', ['-n', this.name, '-brief', 'link', 'show', link]);
    await waitFor(`${link} in ${this.name} is up`, async () => /^\S+\s+UP\s/.test(await showLink()));
  }

  async dispose(): Promise<void> {
    await succeed('ip', ['netns', 'delete', this.name]);
  }
}
