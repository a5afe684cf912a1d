import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { succeed } from '../../test/support/command.ts';
import { type NetworkPaths, PUBLISHED_PORT, type ServerNamespaces, TARGET_PORT, THROUGHPUT_PORT } from './paths.ts';

const HOSTS = [1, 2] as const;
type HostNumber = (typeof HOSTS)[number];

const CLIENT = 1;
const SERVER = 2;
const other = (host: HostNumber): HostNumber => (host === CLIENT ? SERVER : CLIENT);

const VIP = '10.79.0.200';
const underlay = (host: HostNumber) => `192.0.2.${host}`;
const gateway = (host: HostNumber) => `10.79.0.${host}`;
const task = (host: HostNumber) => `10.79.0.1${host}`;
/** External clients use a different source address for each host, so that a plain route can return the responses. */
const externalClient = (host: HostNumber) => `192.0.2.10${host}`;
const mac = (kind: number, host: HostNumber) => `02:42:0a:4f:0${kind}:0${host}`;

/**
 * The data plane baseline: two hosts with the same devices and namespaces that Ruche creates, and at most one NAT rule
 * on each path.
 *
 * It has no membership filtering and no network isolation, and the return path is a static route for a single client.
 */
export class BaselineNetwork {
  readonly #prefix = `ruche-base${randomBytes(3).toString('hex')}`;

  async start(): Promise<void> {
    const all = HOSTS.flatMap((host) => [this.#hostNamespace(host), this.#sandbox(host), this.#task(host)]);
    await this.#batch(
      [],
      [this.#prefix, ...all].map((name) => `netns add ${name}`),
    );
    await this.#ip(this.#prefix, ['link add br0 type bridge', 'link set br0 up', 'link set lo up']);
    for (const host of HOSTS) await this.#createUnderlay(host);
    for (const host of HOSTS) await this.#createOverlay(host);
    for (const host of HOSTS) await this.#publish(host);
    await this.#loadRules(
      this.#task(CLIENT),
      `type nat hook output priority -100; ip daddr ${VIP} dnat to ${task(SERVER)};`,
    );
    // Responses to requests that entered at the first host must return through that host.
    await this.#ip(this.#sandbox(SERVER), [`route add ${externalClient(CLIENT)} via ${gateway(CLIENT)} dev br0`]);
  }

  get serverNamespaces(): ServerNamespaces {
    return { host: this.#hostNamespace(SERVER), sandbox: this.#sandbox(SERVER), task: this.#task(SERVER) };
  }

  get paths(): NetworkPaths {
    const from = this.#task(CLIENT);
    const published = (host: HostNumber) => ({ from: this.#prefix, host: underlay(host), port: PUBLISHED_PORT });
    return {
      overlay: { from, host: task(SERVER), port: TARGET_PORT },
      vip: { from, host: VIP, port: TARGET_PORT },
      meshLocal: published(SERVER),
      meshRemote: published(CLIENT),
    };
  }

  async stop(): Promise<void> {
    const leftovers = (await readdir('/run/netns')).filter((name) => name.startsWith(this.#prefix));
    await this.#batch(
      [],
      leftovers.map((name) => `netns delete ${name}`),
    );
  }

  #hostNamespace(host: HostNumber): string {
    return `${this.#prefix}-h${host}`;
  }

  #sandbox(host: HostNumber): string {
    return `${this.#prefix}-s${host}`;
  }

  #task(host: HostNumber): string {
    return `${this.#prefix}-t${host}`;
  }

  async #createUnderlay(host: HostNumber): Promise<void> {
    await this.#ip(this.#prefix, [
      `link add p${host} type veth peer name eth0 netns ${this.#hostNamespace(host)}`,
      `link set p${host} master br0 up`,
      `address add ${externalClient(host)}/32 dev br0`,
      `route add ${underlay(host)} dev br0 src ${externalClient(host)}`,
    ]);
    await this.#ip(this.#hostNamespace(host), [
      'link set lo up',
      `address add ${underlay(host)}/24 dev eth0`,
      'link set eth0 up',
    ]);
  }

  async #createOverlay(host: HostNumber): Promise<void> {
    const [hostNamespace, sandbox, taskNamespace] = [this.#hostNamespace(host), this.#sandbox(host), this.#task(host)];
    const peer = other(host);
    await this.#ip(hostNamespace, [
      `link add vx0 netns ${sandbox} mtu 1450 type vxlan id 4099 dstport 4789 srcport 49152 49407 local ${underlay(host)} nolearning proxy`,
      `link add uplink type veth peer name gw netns ${sandbox}`,
      'address add 169.254.255.1/30 dev uplink',
      'link set uplink up',
      `route add 10.79.0.0/24 via 169.254.255.2 dev uplink`,
    ]);
    await this.#ip(sandbox, [
      `link add br0 mtu 1450 address ${mac(0, host)} type bridge`,
      `link add t0 mtu 1450 type veth peer name eth0 mtu 1450 address ${mac(1, host)} netns ${taskNamespace}`,
      'link set vx0 master br0 up',
      'link set t0 master br0 up',
      'link set br0 up',
      'link set lo up',
      `address add ${gateway(host)}/24 dev br0`,
      'address add 169.254.255.2/30 dev gw',
      'link set gw up',
      'route add default via 169.254.255.1 dev gw',
      `neigh add ${gateway(peer)} lladdr ${mac(0, peer)} dev br0 nud permanent`,
      `neigh add ${task(peer)} lladdr ${mac(1, peer)} dev br0 nud permanent`,
      `neigh add ${gateway(peer)} lladdr ${mac(0, peer)} dev vx0 nud permanent`,
      `neigh add ${task(peer)} lladdr ${mac(1, peer)} dev vx0 nud permanent`,
    ]);
    await this.#ip(taskNamespace, [
      'link set lo up',
      `address add ${task(host)}/24 dev eth0`,
      'link set eth0 up',
      `route add default via ${gateway(host)}`,
    ]);
    const fdbCommands = [mac(0, peer), mac(1, peer)].flatMap((address) => [
      `fdb replace ${address} dev vx0 dst ${underlay(peer)} self permanent`,
      `fdb replace ${address} dev vx0 master static`,
    ]);
    await succeed('bridge', ['-n', sandbox, '-batch', '-'], { input: `${fdbCommands.join('\n')}\n` });
    await this.#setSysctls(sandbox, [
      'net.bridge.bridge-nf-call-iptables=0',
      'net.bridge.bridge-nf-call-ip6tables=0',
      'net.ipv4.conf.all.send_redirects=0',
    ]);
    for (const namespace of [hostNamespace, sandbox])
      await this.#setSysctls(namespace, ['net.ipv4.ip_forward=1', 'net.ipv4.conf.all.rp_filter=0']);
  }

  async #publish(host: HostNumber): Promise<void> {
    const rule = `tcp dport ${PUBLISHED_PORT} dnat to ${task(SERVER)}:${TARGET_PORT}; tcp dport ${THROUGHPUT_PORT} dnat to ${task(SERVER)};`;
    await this.#loadRules(this.#hostNamespace(host), `type nat hook prerouting priority dstnat; ${rule}`);
  }

  async #loadRules(namespace: string, chain: string): Promise<void> {
    const input = `table ip baseline {\nchain only {\n${chain}\n}\n}\n`;
    await succeed('nsenter', [`--net=/run/netns/${namespace}`, 'nft', '-f', '-'], { input });
  }

  async #setSysctls(namespace: string, settings: readonly string[]): Promise<void> {
    // --ignore skips sysctls that this kernel does not have.
    await succeed('nsenter', [
      `--net=/run/netns/${namespace}`,
      'sysctl',
      '--quiet',
      '--ignore',
      '--write',
      ...settings,
    ]);
  }

  #ip(namespace: string, lines: readonly string[]): Promise<void> {
    return this.#batch(['-n', namespace], lines);
  }

  async #batch(options: readonly string[], lines: readonly string[]): Promise<void> {
    await succeed('ip', [...options, '-batch', '-'], { input: lines.map((line) => `${line}\n`).join('') });
  }
}
