// @slow

// A clone that lacks memory or disk space says so, at its admission, during its restore, and when it is evicted.
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ComposeWorld } from '../../../../test/support/control/compose-world.ts';
import { operationJob } from '../../../../test/support/control/operation-job.ts';
import { type Clone, cloneId, clonePurposes, type NodeId, stackId } from '../../../model/index.ts';
import { drillProblems } from '../../../status/clones.ts';
import { failed, outOfSpace, volumeDataError } from '../../../volumes/errors.ts';
import { activeOperations } from '../../volumes/records/index.ts';
import { stackEviction } from './eviction.ts';
import { cloneAdmissionJob } from './jobs.ts';
import { planExec, planRehearsal } from './plans.ts';
import { cloneCreation } from './records.ts';
import { runningRelease } from './selection.ts';

const GIB = 1024 ** 3;
const names = { Name: 'shop--clone-0a1b2c', Stack: 'shop' };
const ID = cloneId(names.Name);
const labels = { 'ruche.backup.command': 'dump', 'ruche.backup.restore-command': 'load' };

/** A cluster with a requested clone of a backup of 10 GiB. */
class CloneWorld extends ComposeWorld {
  readonly #backup;

  constructor(Purpose: Clone['Spec']['Purpose'], kind: 'files' | 'dump' = 'files') {
    super();
    this.up({ db: { volumes: ['data:/data'], deploy: { labels } } }, { top: { 'x-ruche': { backup: '@daily' } } });
    const { view } = this;
    this.#backup = { ...this.snapshot('db', kind), ClusterID: view.cluster()?.ID ?? '', SizeBytes: 10 * GIB };
    const data = { snapshots: [this.#backup], obstacles: new Map() };
    const running = runningRelease(view, 'shop');
    const { Services } = running.content;
    // The new release takes a minute to start.
    const after: typeof Services = JSON.parse(JSON.stringify(Services).replaceAll('app:1', 'slow:1'));
    const proposed = { ...running, content: { ...running.content, Services: after } };
    const rehearsal = { running, proposed, tested: new Set(['shop_db']), before: Services, after };
    const plans = {
      exec: { planned: planExec(view, names, running, 'shop_db', data) },
      rehearsal: { planned: planRehearsal(view, names, rehearsal, data) },
      drill: {},
    };
    const spec = { ...names, Purpose, Service: 'shop_db' };
    this.commit(cloneCreation(view, { spec, ...plans[Purpose], hasLease: false }, this.now));
  }

  get clone() {
    return this.view.get('clone', ID) ?? expect.unreachable();
  }

  get cloneNode(): NodeId {
    return Object.values(this.clone.Internal.Nodes ?? {})[0] ?? expect.unreachable();
  }

  /** The nodes, starting with that of the original. */
  get nodeIds(): NodeId[] {
    const home = this.#backup.NodeID;
    return Array.from(this.view.list('node'), (node) => node.ID).sort(
      (a, b) => Number(b === home) - Number(a === home),
    );
  }

  /** @param disks The spare disk space of each of `nodeIds`, in GiB. */
  admit(disks: readonly number[] = [99, 99, 99], memory = GIB): void {
    const sampleOf = (id: NodeId, at: number) => new Map([[id, { cpu: 0, memory, disk: (disks[at] ?? 0) * GIB }]]);
    const usage = new Map(this.nodeIds.map((id, at) => [id, sampleOf(id, at)]));
    const unused = () => expect.unreachable();
    const job = cloneAdmissionJob({ listBackups: unused, runCommand: unused, now: unused }, unused);
    const result = { backups: [this.#backup], usage };
    this.commit(job.record(this.view, ID, { kind: 'succeeded', result }, this.context));
  }

  workUntil(isDone: () => boolean): void {
    for (let second = 0; !isDone(); second++) {
      expect(second).toBeLessThan(300);
      this.step();
      this.run(0.5);
    }
  }

  /** Lets the node fail the restore in a phase, and waits for the outcome of the clone. */
  failRestore(phase: string, cause: Error): void {
    const find = () => activeOperations(this.view).find(({ Status }) => Status.Phase === phase);
    this.run(2);
    this.workUntil(() => find() !== undefined);
    const error = volumeDataError('volume-node-failed', { node: 'host1', reason: cause.message, cause });
    const outcome = { kind: 'failed', error, failures: 1 } as const;
    this.commit(operationJob.record(this.view, find()?.ID ?? '', outcome, this.context));
    this.workUntil(() => this.clone.Status.EndedAt !== undefined);
  }

  evict(): void {
    this.commit(stackEviction(this.view, names.Name, this.cloneNode, this.context));
    this.run(2);
  }
}

const doesNotFit = (cause: string) => ({
  State: 'inconclusive',
  Message: expect.stringMatching(new RegExp(`^the clone does not fit: .*${cause}`)),
});

test('a clone stays with its original if that node has the space, and otherwise takes the emptiest node', async () => {
  const disks = fc.uniqueArray(fc.integer({ min: -2, max: 20 }), { minLength: 3, maxLength: 3 });
  const property = fc.asyncProperty(disks, fc.constantFrom('files', 'dump'), async (spare, kind) => {
    const world = new CloneWorld('drill', kind);
    world.admit(spare);
    const [atHome = 0] = spare;
    expect(world.cloneNode).toBe(world.nodeIds[atHome >= 10 ? 0 : spare.indexOf(Math.max(...spare))]);
  });
  await fc.assert(property, { seed: 1, numRuns: 10 });
});

describe.each(clonePurposes)('a clone for the purpose %s does not fit', (purpose) => {
  test('without the memory', () => {
    const world = new CloneWorld(purpose);
    world.admit(undefined, 0);
    expect(world.clone.Status).toMatchObject(doesNotFit('a copy of shop_db needs about 32 MiB of memory'));
  });

  test('if all nodes are under disk pressure', () => {
    const world = new CloneWorld(purpose);
    const Internal = { DiskPressure: { Path: '/', Resource: 'space' } } as const;
    for (const id of world.nodeIds)
      world.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, Internal } }));
    world.admit();
    expect(world.clone.Status).toMatchObject(doesNotFit('is under disk pressure'));
  });

  test.each([
    ['files', 'staging'],
    ['dump', 'loading'],
  ] as const)('if its node has no space for the %s', (kind, phase) => {
    const world = new CloneWorld(purpose, kind);
    world.admit();
    world.failRestore(phase, outOfSpace('the data needs 10 GiB'));
    expect(world.clone.Status).toMatchObject(doesNotFit('on host1, the data needs 10 GiB'));
    expect(drillProblems(world.view, world.now, undefined)).toEqual([]);
  });

  test('if its node evicts it before a release has started', () => {
    const world = new CloneWorld(purpose);
    world.admit();
    world.workUntil(() => [...world.view.find('service', 'stack', names.Name)].length > 0);
    for (const other of world.nodeIds.slice(1))
      expect(stackEviction(world.view, names.Name, other, world.context)).toBeUndefined();
    world.evict();
    const { Hostname } = world.node(world.cloneNode).Description ?? {};
    expect(world.clone.Status).toMatchObject(doesNotFit(`${Hostname} ran short of disk space, and removed it`));
    expect(world.view.get('stack', stackId(names.Name))?.History.at(-1)?.Origin).toBe('removal');
  });
});

test.each([
  ['rehearsal', 'canceled'],
  ['drill', 'failed'],
] as const)('another failure of the restore leaves a %s %s, whatever its text', (purpose, State) => {
  const world = new CloneWorld(purpose);
  world.admit();
  world.failRestore('staging', failed('the data needs 10 GiB'));
  expect(world.clone.Status).toMatchObject({ State, Message: expect.stringMatching(/^cannot restore/) });
});

test('an eviction after the start of the release interrupts a rehearsal, so --yes cannot deploy it', () => {
  const world = new CloneWorld('rehearsal');
  world.admit();
  world.workUntil(() => world.clone.Status.Stage === 1);
  world.evict();
  expect(world.clone.Status).toMatchObject({ ...doesNotFit('ran short of disk space'), State: 'canceled' });
});

test.each([
  ['ready', 'deploying'],
  ['down', 'canceled'],
] as const)('a clone waits for a node whose state is unknown, until that is %s', (state, State) => {
  const world = new CloneWorld('rehearsal');
  world.admit();
  world.setState(world.cloneNode, 'unknown');
  world.run(5);
  expect(world.clone.Status.State).toBe('preparing');
  world.setState(world.cloneNode, state);
  world.run(1);
  expect(world.clone.Status.State).toBe(State);
});
