import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { type DesiredNetworks, flushStaleConnections, NetworkKernel, planNode } from '../../src/network/index.ts';
import { kernelNetlink } from '../../src/os/index.ts';
import { succeed } from '../../test/support/command.ts';
import { BusyRecords, type BusyRecordsOptions } from '../../test/support/network/busy-records.ts';

export type BusyNodeSize = Omit<BusyRecordsOptions, 'owner'>;

/** A node with many tasks and services. It measures the time from a changed record to the changed kernel state. */
export class BusyNode {
  readonly #prefix = `ruche-busy${randomBytes(3).toString('hex')}`;
  readonly #kernel: NetworkKernel;
  readonly #records: BusyRecords;
  #applied: DesiredNetworks | undefined;

  constructor(size: BusyNodeSize) {
    this.#records = new BusyRecords({ owner: this.#prefix, ...size });
    const enterHost = `--net=/run/netns/${this.#prefix}`;
    this.#kernel = new NetworkKernel({
      run: ([program = '', ...args], input) =>
        succeed('nsenter', program === 'nsenter' ? args : [enterHost, program, ...args], { input }),
      netlink: kernelNetlink(`/run/netns/${this.#prefix}`),
      list: () => readdir('/run/netns'),
      isSandbox: (name) => name.startsWith(`${this.#prefix}-net-`),
    });
  }

  async start(): Promise<void> {
    await this.#namespaces('add', [this.#prefix, ...this.#records.namespaces]);
    await succeed('ip', ['-n', this.#prefix, 'link', 'set', 'lo', 'up']);
    await this.#apply();
    await this.#kernel.waitForLinksUp();
  }

  /** Adds a task to its service's backends or removes it. Resolves when the kernel state is updated. */
  async setServing(isServing: boolean): Promise<void> {
    this.#records.setTask(0, isServing ? 'serving' : 'draining');
    await this.#apply();
  }

  async stop(): Promise<void> {
    await this.#namespaces(
      'delete',
      (await readdir('/run/netns')).filter((name) => name.startsWith(this.#prefix)),
    );
  }

  async #apply(): Promise<void> {
    const desired = this.#records.desired();
    await this.#kernel.reconcile(planNode(desired));
    await this.#kernel.runAll(flushStaleConnections(this.#applied, desired));
    this.#applied = desired;
  }

  async #namespaces(verb: 'add' | 'delete', names: readonly string[]): Promise<void> {
    await succeed('ip', ['-batch', '-'], { input: names.map((name) => `netns ${verb} ${name}\n`).join('') });
  }
}
