import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { fence, NODE, silentLog, task, template } from '../../../test/support/agent/world.ts';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import type { Random } from '../../base/index.ts';
import type { TaskId } from '../../model/index.ts';
import type { AgentStateStorage } from '../dependencies.ts';
import type { StateSource } from './dirty-tracker.ts';
import { decodeState } from './format.ts';
import { StateSaver } from './saver.ts';
import type { AgentRecord, TaskRecord } from './state.ts';

const settled = () => new Promise((resolve) => setImmediate(resolve));

/** A disk whose writes wait until they are let through; a crash leaves of the one under way whatever a disk may. */
class SlowStorage implements AgentStateStorage {
  content: Uint8Array | undefined;
  readonly writes: Array<{ readonly kind: 'replace' | 'append'; readonly bytes: Uint8Array }> = [];
  #pending: { readonly finish: () => void; readonly fail: (error: Error) => void } | undefined;

  read = async () => this.content;
  replace = (parts: Iterable<Uint8Array>) => this.#write('replace', parts);
  append = (parts: Iterable<Uint8Array>) => this.#write('append', parts);
  close = async () => undefined;

  get isWriting(): boolean {
    return this.#pending !== undefined;
  }

  async finish(): Promise<void> {
    this.#pending?.finish();
    await settled();
  }

  async fail(): Promise<void> {
    this.#pending?.fail(new Error('disk full'));
    await settled();
  }

  /** The content that the next process may find. */
  afterCrash(random: Random): Uint8Array | undefined {
    const write = this.#pending === undefined ? undefined : this.writes.at(-1);
    if (write === undefined) return this.content;
    if (write.kind === 'replace') return random.below(2) === 0 ? this.content : write.bytes;
    const tail = Uint8Array.from(write.bytes.subarray(0, random.below(write.bytes.length + 1)));
    for (let sector = 0; sector < tail.length; sector += 512)
      if (random.below(2) === 0) tail.fill(0, sector, sector + random.below(512));
    return Buffer.concat([this.content ?? new Uint8Array(), tail]);
  }

  #write(kind: 'replace' | 'append', parts: Iterable<Uint8Array>): Promise<void> {
    const bytes = Buffer.concat([...parts]);
    this.writes.push({ kind, bytes });
    return new Promise((resolve, reject) => {
      const finish = () => {
        this.#pending = undefined;
        this.content = kind === 'replace' ? bytes : Buffer.concat([this.content ?? new Uint8Array(), bytes]);
        resolve();
      };
      const fail = (error: Error) => {
        this.#pending = undefined;
        // Half of it is on the disk, or nothing.
        if (kind === 'append')
          this.content = Buffer.concat([this.content ?? new Uint8Array(), bytes.subarray(0, bytes.length >> 1)]);
        reject(error);
      };
      this.#pending = { finish, fail };
    });
  }
}

/** What a node remembers, changed by the test. */
class Memory implements StateSource {
  fact = () => undefined;

  readonly tasks = new Map<TaskId, TaskRecord>();
  index = 1;
  head = () => ({ nodeId: NODE, bootId: 'b', fence: fence(this.index) });
  task = (id: TaskId) => this.tasks.get(id);
  template = () => template();
  whole = (): AgentRecord => ({ ...this.head(), tasks: [...this.tasks.values()], templates: [template()] });
}

function world() {
  const storage = new SlowStorage();
  const memory = new Memory();
  const clock = new ManualClock();
  const random = new SeededRandom(5);
  const saver = new StateSaver({ storage, source: () => memory, clock, random, log: silentLog });
  const put = (id: string, state: 'assigned' | 'running' = 'assigned') => {
    const assigned = task(id);
    memory.tasks.set(assigned.ID, { assigned, status: { ...assigned.Status, State: state }, isAcknowledged: false });
    if (state === 'assigned') saver.marks.markTask(assigned.ID);
    else saver.marks.markStatus(assigned.ID);
  };
  return { storage, memory, clock, saver, put };
}

describe('saving', () => {
  test('one write at a time, one for all who asked before it began', async () => {
    const { saver, storage, put } = world();
    put('a');
    const first = Promise.all([saver.save(), saver.save()]);
    await settled();
    put('b');
    const second = Promise.all([saver.save(), saver.save(), saver.save()]);
    await settled();
    expect(storage.writes).toHaveLength(1);
    await storage.finish();
    await first;
    expect(storage.writes.map(({ kind }) => kind)).toEqual(['replace', 'append']);
    await storage.finish();
    await second;
    expect(storage.writes).toHaveLength(2);
  });

  test('nothing is written when nothing changed', async () => {
    const { saver, storage, put } = world();
    put('a');
    const first = saver.save();
    await settled();
    await storage.finish();
    await first;
    await saver.save();
    expect(storage.writes).toHaveLength(1);
  });

  test('what nobody waits for is written soon, together', async () => {
    const { saver, storage, clock } = world();
    saver.touch();
    saver.touch();
    await settled();
    expect(storage.writes).toHaveLength(0);
    clock.advance(1000);
    await settled();
    expect(storage.writes).toHaveLength(1);
    await storage.finish();
    await saver.close();
  });

  test('what was to be written soon is written before the end, unless the disk refuses it', async () => {
    for (const isRefused of [false, true]) {
      const { saver, storage } = world();
      saver.touch();
      const closed = saver.close();
      await settled();
      expect(storage.writes).toHaveLength(1);
      await (isRefused ? storage.fail() : storage.finish());
      await closed;
    }
  });

  test('the bytes of a change do not grow with the tasks', async () => {
    const { saver, storage, put } = world();
    for (let i = 0; i < 2000; i++) put(`t${i}`);
    const first = saver.save();
    await settled();
    await storage.finish();
    await first;
    put('t7', 'running');
    const second = saver.save();
    await settled();
    await storage.finish();
    await second;
    const [whole, change] = storage.writes;
    expect(whole?.bytes.length).toBeGreaterThan(400_000);
    expect(change?.bytes.length).toBeLessThan(400);
  });

  test('after a failure the whole is written, in place of whatever stands there', async () => {
    const { saver, storage, memory, put } = world();
    put('a');
    const first = saver.save();
    await settled();
    await storage.finish();
    await first;
    put('b');
    const second = saver.save();
    await settled();
    const failed = expect(second).rejects.toThrow('disk full');
    await storage.fail();
    await failed;
    const third = saver.save();
    await settled();
    await storage.finish();
    await third;
    expect(storage.writes.map(({ kind }) => kind)).toEqual(['replace', 'append', 'replace']);
    expect(decodeState(storage.content ?? new Uint8Array())).toEqual({ record: memory.whole(), cutBytes: 0 });
  });

  test('the file does not grow for ever', async () => {
    const { saver, storage, put } = world();
    let longest = 0;
    for (let i = 0; i < 6000; i++) {
      put(`t${i % 50}`, i % 100 < 50 ? 'assigned' : 'running');
      const saved = saver.save();
      await settled();
      await storage.finish();
      await saved;
      longest = Math.max(longest, storage.content?.length ?? 0);
    }
    expect(longest).toBeLessThan(400_000);
    expect(storage.writes.filter(({ kind }) => kind === 'replace').length).toBeGreaterThan(2);
  });
});

/** What may happen between two looks. */
interface Change {
  readonly kind: 'put' | 'run' | 'remove' | 'acknowledge';
  readonly id: string;
}
type Act = Change | { readonly kind: 'save' | 'finish' | 'fail' };

const id = fc.constantFrom('a', 'b', 'c', 'd', 'e');
const act: fc.Arbitrary<Act> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constantFrom('put' as const, 'run' as const, 'remove' as const, 'acknowledge' as const),
      id,
    }),
  },
  { weight: 5, arbitrary: fc.record({ kind: fc.constantFrom('save' as const, 'finish' as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('fail' as const) }) },
);

test('after a crash at any moment there is the state of the last acknowledged save, or of one after it', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(act, { maxLength: 60 }), fc.integer(), async (acts, chance) => {
      const { saver, storage, memory, put } = world();
      /** Every state there was, in order, and the one that the last acknowledged save was asked for. */
      const states: AgentRecord[] = [memory.whole()];
      let acknowledged: number | undefined;
      for (const one of acts) {
        if ('id' in one) {
          change(memory, saver, put, one);
          states.push(memory.whole());
        } else if (one.kind === 'save') {
          const number = states.length - 1;
          const done = () => {
            acknowledged = Math.max(acknowledged ?? 0, number);
          };
          saver.save().then(done, () => 'a later one writes it');
          await settled();
        } else if (one.kind === 'finish') await storage.finish();
        else await storage.fail();
      }
      const bytes = storage.afterCrash(new SeededRandom(chance));
      const found = bytes === undefined ? undefined : sorted(decodeState(bytes).record);
      const possible = states.slice(acknowledged ?? 0).map(sorted);
      if (found === undefined) expect(acknowledged).toBeUndefined();
      else expect(possible).toContainEqual(found);
    }),
    { numRuns: 1500 },
  );
});

function change(
  memory: Memory,
  saver: StateSaver,
  put: (id: string, state: 'assigned' | 'running') => void,
  { kind, id: name }: Change,
): void {
  const taskId = name as TaskId;
  const known = memory.tasks.get(taskId);
  if (kind === 'put') {
    memory.index += 1;
    saver.marks.markHead();
    put(taskId, 'assigned');
  } else if (known === undefined) return;
  else if (kind === 'run') put(taskId, 'running');
  else if (kind === 'acknowledge') {
    memory.tasks.set(taskId, { ...known, isAcknowledged: true });
    saver.marks.markAcknowledged(taskId);
  } else {
    memory.tasks.delete(taskId);
    saver.marks.markTask(taskId);
  }
}

function sorted(record: AgentRecord): AgentRecord {
  return { ...record, tasks: [...record.tasks].sort((a, b) => (a.assigned.ID < b.assigned.ID ? -1 : 1)) };
}
