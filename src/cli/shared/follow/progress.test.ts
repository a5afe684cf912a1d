import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { DeploymentStatus } from '../../../contract/index.ts';
import { progressDisplay } from './progress.ts';

type Entry = DeploymentStatus['Services'][number];

const entry = (Name: string, fields: Partial<Entry> = {}): Entry => ({
  Name,
  Action: 'update',
  Job: false,
  State: 'rolling',
  WaitsFor: [],
  Ready: 0,
  Desired: 2,
  ...fields,
});

function status(Services: Entry[], Rollback: Entry[] = []): DeploymentStatus {
  const failure = Rollback.length > 0 && { Failure: { Service: 'web', Message: 'crashed' } };
  const Revision = { Number: 2, Origin: 'deploy', State: 'deploying', CreatedAt: '', RollbackTo: 1 } as const;
  return { Index: 1, Revision: { ...Revision, Notes: [], ...failure }, Services, Rollback, Suspended: false, URLs: [] };
}

function open(terminal: object = {}) {
  const writes: string[] = [];
  return {
    writes,
    display: progressDisplay(
      'shop',
      { ...terminal, write: (text: string) => writes.push(text) },
      {},
      async () => 'KeyError',
    ),
  };
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test('a log gets each change once, the cause of a wait, a line during a silence, and no control characters', () => {
  const { writes, display } = open();
  display.update(status([entry('web', { Routine: true, Message: 'the task is in the state new' })]));
  display.update(status([entry('web', { Routine: true, Message: 'the task is in the state assigned' })]));
  vi.advanceTimersByTime(34_000);
  const failed = entry('web', { State: 'failed', Message: '\x1b[2Jcrashed' });
  display.update(status([failed], [entry('web', { State: 'done', Ready: 2 })]));
  display.close();
  expect(writes.join('').split('\n')).toEqual([
    '[0:04] web  updating     0/2  the task is in the state assigned',
    '[0:34] web  updating     0/2  the task is in the state assigned',
    '[0:34] web  failed       0/2  crashed',
    '',
    'Rolling back to revision 1, because web failed.',
    '[0:34] web  restored     2/2',
    '',
  ]);
});

test.each([
  ['create', 'created'],
  ['update', 'updated'],
] as const)('a scheduled job that a deployment does not run is reported by its action: %s', (Action, state) => {
  const { writes, display } = open();
  display.update(status([entry('report', { Action, Job: true, Desired: 0, State: 'done' })]));
  display.close();
  expect(writes.join('').trim()).toBe(`[0:00] report  ${state}`);
});

test.each([{}, { isTTY: true }])('a waiting canary shows the commands that end the wait (%j)', (terminal) => {
  const { writes, display } = open(terminal);
  display.update(status([entry('web', { AwaitsPromotion: true })]));
  display.close();
  expect(writes.join('')).toMatch(
    /To continue: +ruche rollout promote web.*\n.*To roll back: +ruche rollout cancel web/,
  );
});

test('a frame fits in the terminal and keeps the active services, and the last one has all', () => {
  const { writes, display } = open({ isTTY: true, rows: 6, columns: 40 });
  const done = Array.from({ length: 9 }, (_, at) => entry(`done${at}`, { State: 'done' }));
  display.update(status([...done, entry('web', { Message: 'x'.repeat(99) })]));
  expect(writes.at(-1)?.match(/\n/g)).toHaveLength(5);
  expect(writes.at(-1)).toMatch(/web +updating +0\/2 +x{1,20}…/);
  display.close();
  expect(writes.at(-1)?.match(/\n/g)).toHaveLength(10);
});

test.each([{}, { isTTY: true }])('a deployment without progress says once how to end the wait (%j)', (terminal) => {
  const { writes, display } = open(terminal);
  const noticesAfter = (fields: Partial<Entry>) => {
    display.update(status([entry('web', { Desired: 3, ...fields })]));
    vi.advanceTimersByTime(30_000);
    return writes.filter((text) => text.includes('ruche stack cancel shop')).length;
  };
  const steps = [{ Ready: 0 }, { Ready: 1 }, { Ready: 1, Message: 'the check failed' }, { Ready: 2 }, { Ready: 2 }];
  expect(steps.map(noticesAfter)).toEqual([0, 0, 1, 1, 1]);
  display.close();
});

test.each([
  [0, true],
  [60, false],
])(
  'a start period of %i seconds decides whether a start of 45 seconds gets advice and errors',
  (StartPeriodSeconds, isShown) => {
    const { writes, display } = open();
    const web = entry('web', { Routine: true, AwaitsCheck: true, Message: 'connection refused', StartPeriodSeconds });
    for (let seconds = 0; seconds < 45; seconds++) {
      display.update({ ...status([web]), Advice: { Message: 'set the label', StartPeriodSeconds } });
      vi.advanceTimersByTime(1_000);
    }
    display.close();
    for (const text of ['set the label', 'connection refused', 'is not ready yet'])
      expect(writes.join('').includes(text), text).toBe(isShown);
  },
);

test.each([{}, { isTTY: true }])('a failing check is shown only once the start is slow (%j)', (terminal) => {
  const { writes, display } = open(terminal);
  const isShownAfter = (ms: number) => {
    display.update(status([entry('web', { Routine: true, AwaitsCheck: true, Message: 'connection refused' })]));
    vi.advanceTimersByTime(ms);
    return writes.join('').includes('connection refused');
  };
  expect([20_000, 10_000, 5_000].map(isShownAfter)).toEqual([false, false, true]);
  display.close();
});

test('a log gets changing numbers only every 30 seconds', () => {
  const { writes, display } = open();
  for (let Ready = 0; Ready < 100; Ready++) {
    display.update(status([entry('web', { Ready, Desired: 100, Message: `downloading the image: ${Ready}.5 MiB` })]));
    vi.advanceTimersByTime(1_000);
  }
  display.close();
  expect(writes.map((line) => line.slice(1, 5))).toEqual(['0:00', '0:30', '1:00', '1:30']);
});

test('errors for visitors are announced immediately and once, with the last log line and the way out', async () => {
  const { writes, display } = open();
  for (const Ready of [1, 2])
    display.update(status([entry('web', { Ready, HasErrors: true, Message: 'HTTP status 502', TaskID: 't' })]));
  await vi.advanceTimersByTimeAsync(0);
  display.close();
  expect(writes).toEqual([
    '[0:00] Visitors of web get errors: HTTP status 502\n',
    '[0:00]   Its last log line:  KeyError\n',
    '[0:00]   To roll back now:   ruche rollback shop 1\n',
  ]);
});

test.each([
  [2_000, false],
  [3_500, true],
])('a service without a task for %d ms is announced: %s', async (ms, isAnnounced) => {
  const { writes, display } = open();
  display.update(
    status([entry('web', { IsDown: true, Routine: true, AwaitsCheck: true, Message: 'connection refused' })]),
  );
  await vi.advanceTimersByTimeAsync(ms);
  display.update(status([entry('web', { Ready: 2 })]));
  await vi.advanceTimersByTimeAsync(3_000);
  display.close();
  expect(writes.join('').includes('Visitors of web are not being served: connection refused')).toBe(isAnnounced);
});

test('a long gap is announced again before requests fail, with its current cause and the way out', async () => {
  const { writes, display } = open();
  display.update(status([entry('web', { IsDown: true, Message: 'waiting for the old task to stop' })]));
  await vi.advanceTimersByTimeAsync(5_000);
  display.update(status([entry('web', { IsDown: true, Message: 'connection refused', TaskID: 't' })]));
  await vi.advanceTimersByTimeAsync(16_000);
  display.close();
  expect(writes.slice(-3)).toEqual([
    '[0:20] Visitors of web are still not being served: connection refused\n',
    '[0:20]   Its last log line:  KeyError\n',
    '[0:20]   To roll back now:   ruche stack cancel shop\n',
  ]);
});

test('errors that outlast a rollback are announced again, without advice to roll back', async () => {
  const { writes, display } = open();
  const failing = [entry('web', { HasErrors: true, Message: 'HTTP status 500' })];
  display.update(status(failing));
  display.update(status([entry('web')], [entry('web')]));
  display.update(status(failing, [entry('web')]));
  await vi.advanceTimersByTimeAsync(0);
  display.close();
  expect(writes.filter((line) => line.includes('get errors'))).toHaveLength(2);
  expect(writes.at(-1)).toContain('get errors');
});

test('a rollback that depends on a comparison of the volumes says so', () => {
  const { writes, display } = open();
  display.update({ ...status([entry('web')], [entry('web')]), ComparesData: true });
  display.close();
  expect(writes.join('')).toContain('because web failed. The release stays if it has changed its volumes.');
});

test('a log leaves out unchanged services, and the states that pass within moments', () => {
  const { writes, display } = open();
  const db = entry('db', { Action: 'none', State: 'done', Ready: 2 });
  for (const fields of [{ State: 'waiting', Message: 'waiting for job' }, {}, { State: 'done', Ready: 2 }] as const) {
    display.update(status([db, entry('web', fields)]));
    vi.advanceTimersByTime(1_000);
  }
  display.close();
  expect(writes).toEqual(['[0:02] web  ready        2/2\n']);
});

test('a terminal erases a wait that has ended, and a log keeps it', () => {
  const waitOn = (terminal: object) => {
    const { writes, display } = open(terminal);
    display.update(status([entry('web', { State: 'done', Ready: 2 })]));
    display.showWait(['Waiting for the standby of web.']);
    display.showWait([]);
    display.close();
    return writes.filter((text) => text.includes('Waiting for the standby'));
  };
  expect(waitOn({})).toEqual(['[0:00] Waiting for the standby of web.\n']);
  // Only a frame turns wrapping off, and the next frame replaces it.
  expect(waitOn({ isTTY: true, columns: 80 })).toEqual([expect.stringContaining('\x1b[?7l')]);
});
