import { labHostAddress } from '../../../src/lab/index.ts';
import { hostNamespace } from '../../../src/lab/plan/names.ts';
import { HEALTH_PATH } from '../../../src/model/index.ts';
import { type CommandResult, run, succeed, waitFor } from '../command.ts';
import type { LabSwarm } from '../lab-swarm.ts';
import { statusOf } from './client.ts';

const HOST = 'shop.test';
const REQUEST_TIMEOUT_MS = 1_000;

/** Drives a lab with a floating address. The client is the machine, which is also the gateway of the hosts. */
export class FloatingCluster {
  readonly swarm: LabSwarm;
  readonly address: string;

  constructor(swarm: LabSwarm) {
    this.swarm = swarm;
    this.address = this.addressOf('node1').replace(/\d+$/, '250');
  }

  addressOf(name: string): string {
    return labHostAddress(this.swarm.lab, { name });
  }

  ruche(line: string): Promise<CommandResult> {
    return run(process.execPath, ['dist/ruche.mjs', ...line.split(' '), '--socket', this.swarm.socketOf('node1')]);
  }

  docker(line: string, ...args: readonly string[]): Promise<string> {
    return succeed('docker', ['-H', `unix://${this.swarm.socketOf('node1')}`, ...line.split(' '), ...args]);
  }

  /** Runs a program in the network namespace of a host. */
  on(name: string, ...command: readonly string[]): Promise<string> {
    return succeed('ip', ['netns', 'exec', hostNamespace(this.swarm.lab, { name }), ...command]);
  }

  /** Starts a routed service with one task on each node. */
  async deploy(): Promise<void> {
    const route = `-l ruche.http.host=${HOST} -l ruche.http.port=80 -l ruche.http.tls=off`;
    await this.docker(
      `service create -qd --no-resolve-image --name web --mode global --stop-signal KILL ${route} busybox sh -c`,
      'echo ok > /index.html; exec httpd -f -h /',
    );
  }

  /** Returns whether one request to the floating address succeeds within a second. */
  async responds(host = this.address): Promise<boolean> {
    return (await statusOf({ name: HOST, host, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) })) === 200;
  }

  health(node: string): Promise<number> {
    return statusOf({ name: HOST, host: this.addressOf(node), path: HEALTH_PATH });
  }

  /** Returns the hosts whose kernel has the address. */
  async holders(among = this.swarm.hosts): Promise<string[]> {
    const listings = await Promise.all(among.map((host) => this.on(host, 'ip', 'address', 'show', 'to', this.address)));
    return among.filter((_host, index) => listings[index] !== '');
  }

  /** Waits until exactly one of the hosts has the address and a series of requests succeeds. Returns that host. */
  waitForService(among = this.swarm.hosts): Promise<string> {
    return waitFor(`one of ${among} serves the floating address`, async () => {
      for (let request = 0; request < 10; request++) if (!(await this.responds())) return false;
      const holders = await this.holders(among);
      return holders.length === 1 && holders[0];
    });
  }

  /** Waits until all proxies and tasks run, and returns the holder. */
  async waitForRecovery(): Promise<string> {
    await waitFor('the ingress is healthy', async () => {
      const { status, stdout } = await this.ruche('ingress status');
      return status === 0 && stdout.includes(` ${this.swarm.hosts.length} tasks`);
    });
    return this.waitForService();
  }
}
