import { describe, expect, test } from 'vitest';
import { recordForTest } from '../../../../test/support/engine/embedded/containers.ts';
import { type ContainerPhase, type ContainerRecord, decodeRecord, encodeRecord } from './record.ts';
import { decideRecovery, type Findings } from './recovery.ts';

const BOOT = 'boot-1';
const record = (state: ContainerPhase): ContainerRecord =>
  recordForTest({ create: { Image: 'i', HostConfig: { Memory: 2n ** 53n } }, state });
const nothing: Findings = {
  isSameBoot: true,
  isMonitorAlive: false,
  exit: undefined,
  oomKilled: false,
  runc: undefined,
  monitor: undefined,
  now: 5_000_000,
  bootedAtMs: 1_000_000,
};
const monitor = { pid: 7, startTicks: '9' };
const running = { kind: 'running', startedAt: '1970-01-01T00:00:01Z', bootId: BOOT, pid: 8, monitor } as const;
const starting = { kind: 'starting', bootId: BOOT, at: '1970-01-01T00:00:01Z' } as const;
const exit = { code: 42, atNs: 2_500_000_000n };
const decide = (state: ContainerPhase, found: Partial<Findings>) =>
  decideRecovery(record(state), { ...nothing, ...found }, BOOT);

describe('what becomes of a container', () => {
  test.each([{ kind: 'creating' }, { kind: 'removing' }] as const)('$kind: finished off', (phase) => {
    expect(decide(phase, {})).toEqual({ kind: 'discard' });
  });

  test('created and exited stay, whatever else is found', () => {
    for (const phase of [
      { kind: 'created' },
      { kind: 'exited', startedAt: 'x', finishedAt: 'y', exitCode: 3, oomKilled: false },
    ] as const)
      expect(decide(phase, { exit })).toEqual({ kind: 'keep', phase });
  });

  test('one that removes itself goes unless it runs; that of a task stays', () => {
    const withRemoval = (state: ContainerPhase, Labels = {}): ContainerRecord => ({
      ...record(state),
      create: { Image: 'i', Labels, HostConfig: { AutoRemove: true } },
    });
    const over = { kind: 'exited', startedAt: 'x', finishedAt: 'y', exitCode: 3, oomKilled: false } as const;
    for (const phase of [over, { kind: 'created' }, starting, running] as const)
      expect(decideRecovery(withRemoval(phase), nothing, BOOT)).toEqual({ kind: 'discard' });
    const isMonitorAlive = { ...nothing, isMonitorAlive: true };
    expect(decideRecovery(withRemoval(running), isMonitorAlive, BOOT)).toEqual({ kind: 'keep', phase: running });
    const Labels = { 'com.docker.swarm.task.id': 't1' };
    expect(decideRecovery(withRemoval(over, Labels), nothing, BOOT)).toEqual({ kind: 'keep', phase: over });
  });

  test('running with its monitor alive: adopted as it is', () => {
    expect(decide(running, { isMonitorAlive: true })).toEqual({ kind: 'keep', phase: running });
  });

  test('running, ended meanwhile: the true code, time and verdict, also across a restart of the machine', () => {
    for (const isSameBoot of [true, false])
      expect(decide(running, { exit, oomKilled: true, isSameBoot })).toEqual({
        kind: 'become',
        clean: true,
        phase: {
          kind: 'exited',
          startedAt: running.startedAt,
          finishedAt: '1970-01-01T00:00:02.5Z',
          exitCode: 42,
          oomKilled: true,
        },
      });
  });

  test('running, ended within the tick in which it began: not before that', () => {
    const early = { code: 0, atNs: 998_000_000n };
    expect(decide(running, { exit: early })).toMatchObject({ phase: { finishedAt: running.startedAt } });
  });

  test('running, monitor gone without a word: 255, why, and cleaned', () => {
    expect(decide(running, {})).toMatchObject({
      clean: true,
      phase: {
        exitCode: 255,
        error: expect.stringContaining('monitor was killed'),
        finishedAt: '1970-01-01T01:23:20Z',
      },
    });
  });

  test('running before a restart of the machine: 255 at the time of the restart at the latest', () => {
    expect(decide(running, { isSameBoot: false, isMonitorAlive: true })).toMatchObject({
      phase: {
        exitCode: 255,
        error: expect.stringContaining('machine was restarted'),
        finishedAt: '1970-01-01T00:16:40Z',
      },
    });
  });

  test('starting: adopted if it runs, recorded if it ran, otherwise as if never started', () => {
    expect(decide(starting, { monitor, runc: { status: 'running', pid: 8 } })).toEqual({
      kind: 'become',
      clean: false,
      phase: { ...running, startedAt: starting.at },
    });
    // It has ended within this millisecond: its exit code is on the way.
    expect(decide(starting, { monitor, runc: { status: 'stopped', pid: 0 } })).toEqual({
      kind: 'become',
      clean: false,
      phase: { ...running, startedAt: starting.at, pid: 0 },
    });
    expect(decide(starting, { exit })).toMatchObject({ clean: true, phase: { kind: 'exited', exitCode: 42 } });
    for (const found of [
      {},
      { monitor, runc: { status: 'created', pid: 8 } },
      { isSameBoot: false, monitor, runc: { status: 'running', pid: 8 } },
    ])
      expect(decide(starting, found)).toEqual({ kind: 'become', clean: true, phase: { kind: 'created' } });
  });
});

describe('a record', () => {
  const before = record(running);
  const text = encodeRecord(before);

  test('survives its encoding; one of another version is refused', () => {
    const after = { ...before, create: { Image: 'i', HostConfig: { Memory: 2 ** 53 } } };
    expect(decodeRecord(text, before.id, '/p')).toEqual(after);
    const newer = text.replace('"version":1', '"version":2');
    expect(() => decodeRecord(newer, before.id, '/p')).toThrow('/p has format 2');
  });

  test('that is damaged is told from one of another version', () => {
    const damaged = [
      '',
      text.slice(0, -10),
      '[]',
      'null',
      '{}',
      '\0'.repeat(100),
      ...['name', 'image', 'state', 'mounts'].map((name) => text.replace(`"${name}":`, '"other":')),
      text.replace('"kind":"running"', '"kind":"flying"'),
      text.replace('"version":1', '"version":"x"'),
    ];
    for (const wrong of damaged)
      expect(() => decodeRecord(wrong, before.id, '/p')).toThrow(
        expect.objectContaining({ code: 'engine-record-damaged' }),
      );
    expect(() => decodeRecord(text, 'b'.repeat(64), '/p')).toThrow(`it is the record of ${before.id}`);
  });
});
