import { randomBytes } from 'node:crypto';
import { succeed, until } from './command.ts';

/**
 * A network of its own, with nothing but loopback: for daemons that listen where people let them, on all addresses. Others on this machine
 * do so as well.
 */
export class OwnNetwork {
  readonly name: string;
  /** Where others on its wire reach it; absent: it has none. */
  readonly host: string | undefined;

  private constructor(name: string, host?: string) {
    this.name = name;
    this.host = host;
  }

  /** Several on one wire, as machines of one network; the wire itself, a bridge in a namespace of its own, is the last. */
  static async makeWired(count: number): Promise<readonly OwnNetwork[]> {
    const wire = `ruche-e2e-${randomBytes(6).toString('hex')}`;
    const hosts = Array.from({ length: count }, (_, at) => new OwnNetwork(`${wire}-${at + 1}`, `198.51.100.${at + 1}`));
    const all = [...hosts, new OwnNetwork(wire)];
    const batch = async (lines: readonly string[], ...where: readonly string[]) =>
      succeed('ip', [...where, '-batch', '-'], { input: lines.map((line) => `${line}\n`).join('') });
    await batch(all.map(({ name }) => `netns add ${name}`));
    await batch(hosts.map(({ name }, at) => `link add p${at} netns ${wire} type veth peer name eth0 netns ${name}`));
    const ports = hosts.map((_, at) => `link set p${at} master br0 up`);
    const bridge = ['link add br0 type bridge', ...ports, 'link set br0 up', 'address add 198.51.100.100/24 dev br0'];
    await batch(bridge, '-n', wire);
    for (const { name, host } of hosts)
      await batch(['link set lo up', `address add ${host}/24 dev eth0`, 'link set eth0 up'], '-n', name);
    for (const host of hosts) await host.untilRunning('eth0');
    return all;
  }

  static async make(): Promise<OwnNetwork> {
    const name = `ruche-e2e-${randomBytes(6).toString('hex')}`;
    await succeed('ip', ['netns', 'add', name]);
    await succeed('ip', ['-n', name, 'link', 'set', 'lo', 'up']);
    return new OwnNetwork(name);
  }

  /** One that somebody else has made, and removes. */
  static of(name: string, host: string): OwnNetwork {
    return new OwnNetwork(name, host);
  }

  /** What a command begins with to run in it, in the same process. */
  get entry(): readonly string[] {
    return ['nsenter', `--net=/run/netns/${this.name}`];
  }

  /** The kernel takes up to a second to find that both ends of a link are up; until then programs are not shown its addresses. */
  async untilRunning(link: string): Promise<void> {
    const shown = () => succeed('ip', ['-n', this.name, '-brief', 'link', 'show', link]);
    await until(`${link} of ${this.name} runs`, async () => /^\S+\s+UP\s/.test(await shown()));
  }

  async dispose(): Promise<void> {
    await succeed('ip', ['netns', 'delete', this.name]);
  }
}
