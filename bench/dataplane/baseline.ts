import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { succeed } from '../../test/support/command.ts';
import { PUBLISHED, type Stations, TARGET, THROUGHPUT_PORT, type Ways } from './paths.ts';

const HOSTS = [1, 2] as const;
type HostNumber = (typeof HOSTS)[number];

const CLIENT = 1;
const SERVER = 2;
const other = (host: HostNumber): HostNumber => (host === CLIENT ? SERVER : CLIENT);

const VIP = '10.79.0.200';
const underlay = (host: HostNumber) => `192.0.2.${host}`;
const gateway = (host: HostNumber) => `10.79.0.${host}`;
const task = (host: HostNumber) => `10.79.0.1${host}`;
/** Each client from outside comes from an address of its own, for answers to find the way back by a plain route. */
const outsider = (host: HostNumber) => `192.0.2.10${host}`;
const mac = (kind: number, host: HostNumber) => `02:42:0a:4f:0${kind}:0${host}`;

/**
 * The floor: two machines with the same devices and namespaces as Ruche makes, and on each way no more rules than one translation of an address.
 * Nobody counts members, nothing is kept apart, and the way back is a route for one client.
 */
export class ByHand {
  readonly #key = `ruche-hand${randomBytes(3).toString('hex')}`;

  async begin(): Promise<void> {
    const all = HOSTS.flatMap((host) => [this.#machine(host), this.#sandbox(host), this.#task(host)]);
    await this.#batch(
      [],
      [this.#key, ...all].map((name) => `netns add ${name}`),
    );
    await this.#ip(this.#key, ['link add br0 type bridge', 'link set br0 up', 'link set lo up']);
    for (const host of HOSTS) await this.#wire(host);
    for (const host of HOSTS) await this.#makeOverlay(host);
    for (const host of HOSTS) await this.#publish(host);
    await this.#rules(
      this.#task(CLIENT),
      `type nat hook output priority -100; ip daddr ${VIP} dnat to ${task(SERVER)};`,
    );
    // What came in at the first machine goes back through it.
    await this.#ip(this.#sandbox(SERVER), [`route add ${outsider(CLIENT)} via ${gateway(CLIENT)} dev br0`]);
  }

  get stations(): Stations {
    return { machine: this.#machine(SERVER), sandbox: this.#sandbox(SERVER), task: this.#task(SERVER) };
  }

  get ways(): Ways {
    const from = this.#task(CLIENT);
    const published = (host: HostNumber) => ({ from: this.#key, host: underlay(host), port: PUBLISHED });
    return {
      overlay: { from, host: task(SERVER), port: TARGET },
      vip: { from, host: VIP, port: TARGET },
      meshLocal: published(SERVER),
      meshRemote: published(CLIENT),
    };
  }

  async end(): Promise<void> {
    const left = (await readdir('/run/netns')).filter((name) => name.startsWith(this.#key));
    await this.#batch(
      [],
      left.map((name) => `netns delete ${name}`),
    );
  }

  #machine(host: HostNumber): string {
    return `${this.#key}-h${host}`;
  }

  #sandbox(host: HostNumber): string {
    return `${this.#key}-s${host}`;
  }

  #task(host: HostNumber): string {
    return `${this.#key}-t${host}`;
  }

  async #wire(host: HostNumber): Promise<void> {
    await this.#ip(this.#key, [
      `link add p${host} type veth peer name eth0 netns ${this.#machine(host)}`,
      `link set p${host} master br0 up`,
      `address add ${outsider(host)}/32 dev br0`,
      `route add ${underlay(host)} dev br0 src ${outsider(host)}`,
    ]);
    await this.#ip(this.#machine(host), [
      'link set lo up',
      `address add ${underlay(host)}/24 dev eth0`,
      'link set eth0 up',
    ]);
  }

  async #makeOverlay(host: HostNumber): Promise<void> {
    const [machine, sandbox, inside] = [this.#machine(host), this.#sandbox(host), this.#task(host)];
    const far = other(host);
    await this.#ip(machine, [
      `link add vx0 netns ${sandbox} mtu 1450 type vxlan id 4099 dstport 4789 srcport 49152 49407 local ${underlay(host)} nolearning proxy`,
      `link add uplink type veth peer name gw netns ${sandbox}`,
      'address add 169.254.255.1/30 dev uplink',
      'link set uplink up',
      `route add 10.79.0.0/24 via 169.254.255.2 dev uplink`,
    ]);
    await this.#ip(sandbox, [
      `link add br0 mtu 1450 address ${mac(0, host)} type bridge`,
      `link add t0 mtu 1450 type veth peer name eth0 mtu 1450 address ${mac(1, host)} netns ${inside}`,
      'link set vx0 master br0 up',
      'link set t0 master br0 up',
      'link set br0 up',
      'link set lo up',
      `address add ${gateway(host)}/24 dev br0`,
      'address add 169.254.255.2/30 dev gw',
      'link set gw up',
      'route add default via 169.254.255.1 dev gw',
      `neigh add ${gateway(far)} lladdr ${mac(0, far)} dev br0 nud permanent`,
      `neigh add ${task(far)} lladdr ${mac(1, far)} dev br0 nud permanent`,
      `neigh add ${gateway(far)} lladdr ${mac(0, far)} dev vx0 nud permanent`,
      `neigh add ${task(far)} lladdr ${mac(1, far)} dev vx0 nud permanent`,
    ]);
    await this.#ip(inside, [
      'link set lo up',
      `address add ${task(host)}/24 dev eth0`,
      'link set eth0 up',
      `route add default via ${gateway(host)}`,
    ]);
    const known = [mac(0, far), mac(1, far)].flatMap((address) => [
      `fdb replace ${address} dev vx0 dst ${underlay(far)} self permanent`,
      `fdb replace ${address} dev vx0 master static`,
    ]);
    await succeed('bridge', ['-n', sandbox, '-batch', '-'], { input: `${known.join('\n')}\n` });
    await this.#switch(sandbox, [
      'net.bridge.bridge-nf-call-iptables=0',
      'net.bridge.bridge-nf-call-ip6tables=0',
      'net.ipv4.conf.all.send_redirects=0',
    ]);
    for (const namespace of [machine, sandbox])
      await this.#switch(namespace, ['net.ipv4.ip_forward=1', 'net.ipv4.conf.all.rp_filter=0']);
  }

  async #publish(host: HostNumber): Promise<void> {
    const rule = `tcp dport ${PUBLISHED} dnat to ${task(SERVER)}:${TARGET}; tcp dport ${THROUGHPUT_PORT} dnat to ${task(SERVER)};`;
    await this.#rules(this.#machine(host), `type nat hook prerouting priority dstnat; ${rule}`);
  }

  async #rules(namespace: string, chain: string): Promise<void> {
    const input = `table ip by_hand {\nchain only {\n${chain}\n}\n}\n`;
    await succeed('nsenter', [`--net=/run/netns/${namespace}`, 'nft', '-f', '-'], { input });
  }

  async #switch(namespace: string, settings: readonly string[]): Promise<void> {
    // One that this kernel does not have needs no turning.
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

  async #batch(where: readonly string[], lines: readonly string[]): Promise<void> {
    await succeed('ip', [...where, '-batch', '-'], { input: lines.map((line) => `${line}\n`).join('') });
  }
}
