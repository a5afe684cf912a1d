import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { fence, NODE, task, template } from '../../../test/support/agent/world.ts';
import type { TaskId } from '../../model/index.ts';
import { wholeChanges } from './dirty-tracker.ts';
import { decodeState, encodeBatch, encodeStateHeader, SEED_BYTES } from './format.ts';
import type { AgentRecord, StateChange } from './state.ts';
import { fileStateStorage } from './storage.ts';

const seed = Uint8Array.from({ length: SEED_BYTES }, (_, at) => at * 7);
const record: AgentRecord = {
  nodeId: NODE,
  bootId: 'b',
  fence: fence(3),
  tasks: ['t1', 't2'].map((id) => ({ assigned: task(id), isAcknowledged: true })),
  templates: [template({ StopGracePeriod: 2n ** 60n })],
};
const t1 = 't1' as TaskId;
const running = { ...task('t1').Status, State: 'running' as const };

/** A file of this record and the batches after it. */
function fileOf(whole: AgentRecord, ...batches: ReadonlyArray<readonly StateChange[]>): Uint8Array {
  const parts = [encodeStateHeader(seed), ...encodeBatch(seed, 1, wholeChanges(whole))];
  for (const [at, changes] of batches.entries()) parts.push(...encodeBatch(seed, at + 2, changes));
  return Buffer.concat(parts);
}

const flipped = (bytes: Uint8Array, at: number) => {
  const damaged = Uint8Array.from(bytes);
  damaged[at] = (damaged[at] ?? 0) ^ 4;
  return damaged;
};

const directories: string[] = [];
afterEach(async () => {
  for (const directory of directories.splice(0)) await rm(directory, { recursive: true });
});

describe('the format', () => {
  test('a record comes back as it was, big integers too, but for credentials', () => {
    const templates = record.templates.map((one) => ({ ...one, Credentials: { RegistryAuth: 'x' } }));
    expect(decodeState(fileOf(record))).toStrictEqual({ record, cutBytes: 0 });
    expect(decodeState(fileOf({ ...record, templates })).record).toStrictEqual(record);
    expect(decodeState(fileOf({ ...record, tasks: [], templates: [] })).record.tasks).toEqual([]);
  });

  test('changes are laid over it in their order', () => {
    const { record: after } = decodeState(
      fileOf(
        record,
        [{ statuses: [[t1, running]] }],
        [{ tasks: [{ assigned: task('t3'), isAcknowledged: false }] }, { removedTasks: ['t2' as TaskId] }],
        [{ acknowledged: [t1], removedTemplates: ['service1.1'], head: { nodeId: NODE, bootId: 'c' } }],
      ),
    );
    expect(after).toStrictEqual({
      nodeId: NODE,
      bootId: 'c',
      tasks: [
        { assigned: task('t1'), status: running, isAcknowledged: true },
        { assigned: task('t3'), isAcknowledged: false },
      ],
      templates: [],
    });
  });

  test('a last batch that was cut short anywhere is left out whole', () => {
    const before = fileOf(record, [{ statuses: [[t1, running]] }]);
    const changes = [{ acknowledged: [t1] }, { removedTasks: [t1] }];
    const after = fileOf(record, [{ statuses: [[t1, running]] }], changes);
    const expected = decodeState(before).record;
    for (let length = before.length; length < after.length; length++) {
      const cut = decodeState(after.subarray(0, length));
      expect(cut).toEqual({ record: expected, cutBytes: length - before.length });
      const zeroed = Buffer.concat([after.subarray(0, length), new Uint8Array(after.length - length)]);
      expect(decodeState(zeroed).record).toEqual(expected);
    }
    // Its first frame lost, its second on the disk: the order in which a disk writes is its own.
    for (let at = before.length; at < after.length; at++)
      expect(decodeState(flipped(after, at)).record).toEqual(expected);
    expect(decodeState(after).record.tasks).toHaveLength(1);
  });

  test('damage before the last batch is no cut: it is refused with what to do', () => {
    const start = fileOf(record).length;
    const bytes = fileOf(record, [{ statuses: [[t1, running]] }], [{ acknowledged: [t1] }]);
    const last = fileOf(record, [{ statuses: [[t1, running]] }]).length;
    for (let at = 0; at < last; at++) {
      const refuse = expect(() => decodeState(flipped(bytes, at)));
      if (at === 4) refuse.toThrow(/version 6.*use the one that wrote it, or move the file away/);
      else refuse.toThrow(/move it away/);
    }
    for (let length = 0; length < start; length++)
      expect(() => decodeState(bytes.subarray(0, length))).toThrow(/move it away/);
  });

  test('what a task’s own text holds is not taken for a later frame', () => {
    const strange = Uint8Array.from({ length: SEED_BYTES }, () => 1);
    const planted = Buffer.concat([...encodeBatch(strange, 9, [{ acknowledged: [t1] }])]).toString('latin1');
    const before = fileOf(record);
    const after = fileOf(record, [{ templates: [template({ Env: [planted] })] }]);
    expect(decodeState(flipped(after, before.length + 1)).record).toEqual(record);
  });
});

describe('the file', () => {
  test('is absent at first, then holds what was written and added, for its owner only', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-agent-'));
    directories.push(directory);
    const path = join(directory, 'agent');
    const storage = fileStateStorage(path);
    const parts = (...texts: string[]) => texts.map((text) => Buffer.from(text));
    expect(await storage.read()).toBeUndefined();
    await storage.replace(parts('one', ' two'));
    await storage.append(parts(' three', ' four'));
    await storage.append(parts(' five'));
    expect(await readFile(path, 'utf8')).toBe('one two three four five');
    await storage.replace(parts('new'));
    await storage.append(parts('er'));
    await storage.close();
    expect(Buffer.from((await storage.read()) ?? []).toString()).toBe('newer');
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    expect(await readdir(directory)).toEqual(['agent']);
  });
});
