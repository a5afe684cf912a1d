import { describe, expect, test } from 'vitest';
import type { ContainerId, DesiredState, TaskState, TaskStatus } from '../../model/index.ts';
import { type ContainerFacts, createdFacts, MAX_ERROR_CHARACTERS } from './container-info.ts';
import type { TaskEffect, TaskEvent, TaskMachine, TaskPolicy } from './events.ts';
import {
  ALONE_RESTART_MS,
  advance,
  newTask,
  nextDeadline,
  STEP_BACKOFF,
  STOP_REFUSALS_BEFORE_FORCE,
  WITHDRAWAL_MS,
} from './state-machine.ts';

const id = 'c1' as ContainerId;
const created = createdFacts(id);
const running: ContainerFacts = { ...created, phase: 'running', pid: 42, startedAt: '1970-01-01T00:00:01Z' };
const ended = (exitCode: number, more: Partial<ContainerFacts> = {}): ContainerFacts => ({
  ...running,
  phase: 'ended',
  pid: 0,
  exitCode,
  ...more,
});

/** A machine and everything it has asked for so far. */
class Play {
  machine: TaskMachine;
  now = 10_000;
  effects: readonly TaskEffect[] = [];
  readonly states: string[] = [];

  constructor(state: TaskState = 'assigned', desired: DesiredState = 'running', policy: Partial<TaskPolicy> = {}) {
    const status: TaskStatus = { Timestamp: '1970-01-01T00:00:00Z', State: state, Message: 'started' };
    this.machine = newTask({ desired, status, policy: { restartsAlone: true, isBalanced: false, ...policy } });
  }

  take(event: TaskEvent): this {
    const { machine, effects } = advance(this.machine, event, this.now);
    this.machine = machine;
    this.effects = effects;
    for (const effect of effects)
      if (effect.kind === 'report') this.states.push(`${effect.status.State}: ${effect.status.Message}`);
    return this;
  }

  listed(container?: ContainerFacts, isAfterReboot = false): this {
    return this.take({ kind: 'listed', container, isAfterReboot });
  }

  done(container?: ContainerFacts): this {
    return this.take({ kind: 'done', token: this.machine.nextToken - 1, container });
  }

  failed(text: string, temporary: boolean): this {
    return this.take({ kind: 'failed', token: this.machine.nextToken - 1, text, temporary });
  }

  wait(ms: number): this {
    this.now += ms;
    return this.take({ kind: 'wake' });
  }

  /** Pulled, created and started. */
  run(container: ContainerFacts = running): this {
    return this.listed().done().done(created).done(container);
  }

  get step() {
    return this.machine.step?.kind;
  }
}

test('of an error as long as a program can tell it the status shows the beginning', () => {
  const rejected = new Play()
    .listed()
    .done()
    .failed(`bad: ${'x'.repeat(100_000)}`, false);
  expect(rejected.machine.status).toMatchObject({ State: 'rejected', Err: expect.stringMatching(/^bad: x+…$/) });
  expect(rejected.machine.status.Err).toHaveLength(MAX_ERROR_CHARACTERS);
  const lost = new Play().listed().take({ kind: 'engineLost', text: 'y'.repeat(100_000) });
  expect(lost.machine.status.Err).toHaveLength(MAX_ERROR_CHARACTERS);
});

describe('the way up', () => {
  test("every state is reported with Swarm's message", () => {
    const play = new Play().run();
    expect(play.states).toEqual([
      'accepted: accepted',
      'preparing: preparing',
      'ready: prepared',
      'starting: starting',
      'running: started',
    ]);
    expect(play.machine.status.ContainerStatus).toEqual({ ContainerID: id, PID: 42, ExitCode: 0 });
  });

  test('nothing is done before the engine has told what there is', () => {
    const play = new Play().take({ kind: 'desired', state: 'running' });
    expect(play.step).toBeUndefined();
    expect(play.machine.status.State).toBe('accepted');
  });

  test('parks at ready until running is desired', () => {
    const play = new Play('assigned', 'ready').listed().done().done(created);
    expect([play.machine.status.State, play.step]).toEqual(['ready', undefined]);
    play.take({ kind: 'desired', state: 'running' });
    expect([play.machine.status.State, play.step]).toEqual(['starting', 'start']);
  });

  test('a container that is found running is adopted', () => {
    const play = new Play('preparing').listed(running);
    expect([play.machine.status.State, play.step]).toEqual(['running', undefined]);
  });

  test('a container that has ended before anybody looked was running all the same', () => {
    const play = new Play().run(ended(3));
    expect(play.states.slice(-2)).toEqual(['running: started', 'failed: started']);
    expect(play.machine.status.Err).toBe('task: non-zero exit (3)');
  });

  test('stays at starting until healthy', () => {
    const play = new Play().run({ ...running, health: 'starting', verdictMs: 60_000 });
    expect(play.machine.status.State).toBe('starting');
    expect(nextDeadline(play.machine)).toBe(70_000);
    expect(play.states.slice(-2)).toEqual([
      'starting: starting',
      'starting: starting: the health check has not succeeded yet',
    ]);
    const healthReport = 'the health check failed once, at last with exit code 1: no answer';
    play.take({ kind: 'seen', container: { ...running, health: 'starting', verdictMs: 60_000, healthReport } });
    expect(play.machine.status).toMatchObject({ State: 'starting', Message: healthReport });
    expect(nextDeadline(play.machine)).toBe(70_000);
    play.take({ kind: 'seen', container: { ...running, health: 'healthy' } });
    expect(play.machine.status.State).toBe('running');
    expect(nextDeadline(play.machine)).toBeUndefined();
  });
});

describe('the ends', () => {
  test.each([
    ['exit 0', ended(0), 'complete', 'finished', undefined],
    ['exit 3', ended(3), 'failed', 'started', 'task: non-zero exit (3)'],
    ['out of memory', ended(137, { oomKilled: true }), 'failed', 'started', 'task: non-zero exit (137): out of memory'],
    [
      'engine error',
      ended(127, { error: 'no such file' }),
      'failed',
      'started',
      'task: non-zero exit (127): no such file',
    ],
    ['gone', undefined, 'failed', 'started', `No such container: ${id}`],
  ] as const)('running, then %s', (_name, container, state, message, error) => {
    const play = new Play().run().take({ kind: 'seen', container });
    expect(play.machine.status).toMatchObject({ State: state, Message: message });
    expect(play.machine.status.Err).toBe(error);
    expect(play.effects).toContainEqual({ kind: 'release' });
  });

  test('the time of the end is the engine’s', () => {
    const play = new Play().run().take({ kind: 'seen', container: ended(0, { finishedAt: '1970-01-01T00:00:12.5Z' }) });
    expect(play.machine.status.Timestamp).toBe('1970-01-01T00:00:12.5Z');
  });

  test.each([
    ['pull', 'rejected', (play: Play) => play.listed()],
    ['create', 'rejected', (play: Play) => play.listed().done()],
    ['start', 'failed', (play: Play) => play.listed().done().done(created)],
  ] as const)('a final error of %s makes it %s with the text', (step, state, prepare) => {
    const play = new Play();
    prepare(play);
    expect(play.step).toBe(step);
    play.failed('No such image: x', false);
    expect(play.machine.status).toMatchObject({ State: state, Err: 'No such image: x' });
    expect(play.step).toBeUndefined();
  });

  test('an unhealthy container is stopped and the task fails for it', () => {
    const play = new Play().run().take({ kind: 'seen', container: { ...running, health: 'unhealthy' } });
    expect(play.step).toBe('stop');
    expect(play.machine.status).toMatchObject({ State: 'running', IsFailing: true });
    play.done(ended(137));
    expect(play.machine.status).not.toHaveProperty('IsFailing');
    expect(play.machine.status).toMatchObject({
      State: 'failed',
      Err: 'task: non-zero exit (137): dockerexec: unhealthy container',
    });
  });

  // Found by the simulator, seed 6345 with three managers.
  test('an unhealthy container that the engine fails to stop stays out of the balancers', () => {
    const play = new Play().run().take({ kind: 'seen', container: { ...running, health: 'unhealthy' } });
    expect(play.failed('no engine', true).machine.status).toMatchObject({
      Err: 'no engine (will try again)',
      IsFailing: true,
    });
  });

  test('one that an earlier process called failing is stopped, whatever its check says by now', () => {
    const play = new Play('running');
    play.machine = { ...play.machine, status: { ...play.machine.status, IsFailing: true } };
    expect(play.listed({ ...running, health: 'healthy' }).step).toBe('stop');
    expect(play.done(ended(143)).machine.status.Err).toBe('task: non-zero exit (143): dockerexec: unhealthy container');
  });

  test('a health check without verdict ends the start', () => {
    const play = new Play().run({ ...running, health: 'starting', verdictMs: 500 });
    play.wait(500);
    expect(play.step).toBe('stop');
    expect(play.done(ended(143)).machine.status.Err).toBe(
      'task: non-zero exit (143): dockerexec: unhealthy container: its health check gave no verdict within 500ms',
    );
  });

  test('what is told to stop while its check has no verdict has no deadline left', () => {
    const play = new Play().run({ ...running, health: 'starting', verdictMs: 500 });
    expect(nextDeadline(play.machine)).toBeDefined();
    play.take({ kind: 'desired', state: 'shutdown' });
    expect(nextDeadline(play.machine)).toBeUndefined();
  });

  test('the status says what the check of an unhealthy container has shown', () => {
    const unhealthy = { health: 'unhealthy', healthReport: 'the health check failed 3 times in a row: boom' } as const;
    const play = new Play().run({ ...running, health: 'starting', verdictMs: 500 });
    play.take({ kind: 'seen', container: { ...running, ...unhealthy } }).done(ended(143, unhealthy));
    expect(play.machine.status).toMatchObject({
      State: 'failed',
      Message: 'the health check failed 3 times in a row: boom',
      Err: 'task: non-zero exit (143): dockerexec: unhealthy container',
    });
  });

  test('an unhealthy container that stops with exit code 0 has failed all the same', () => {
    const play = new Play()
      .run()
      .take({ kind: 'seen', container: { ...running, health: 'unhealthy' } })
      .done(ended(0));
    expect(play.machine.status).toMatchObject({
      State: 'failed',
      Err: 'task: non-zero exit (0): dockerexec: unhealthy container',
    });
  });

  test('one that an earlier process of the agent has stopped for it failed for it', () => {
    const play = new Play('running').listed(ended(143, { health: 'unhealthy' }));
    expect(play.machine.status.Err).toBe('task: non-zero exit (143): dockerexec: unhealthy container');
    expect(new Play('starting').listed({ ...running, health: 'unhealthy' }).step).toBe('stop');
  });

  test('a wished end is shutdown whatever the code, and keeps the code', () => {
    const play = new Play().run().take({ kind: 'desired', state: 'shutdown' });
    expect(play.step).toBe('stop');
    play.done(ended(143));
    expect(play.machine.status).toMatchObject({
      State: 'shutdown',
      Message: 'shutdown',
      ContainerStatus: { ExitCode: 143 },
    });
    expect(play.machine.status.Err).toBeUndefined();
  });

  test('what has ended is never started again', () => {
    const play = new Play().run().take({ kind: 'seen', container: ended(1) });
    play.take({ kind: 'desired', state: 'complete' }).listed(created).wait(100_000);
    expect([play.machine.status.State, play.step]).toEqual(['failed', undefined]);
  });
});

describe('changes of mind', () => {
  test.each(['pull', 'create', 'start'] as const)('%s under way is given up when shutdown is desired', (step) => {
    const play = new Play().listed();
    if (step !== 'pull') play.done();
    if (step === 'start') play.done(created);
    expect(play.step).toBe(step);
    play.take({ kind: 'desired', state: 'shutdown' });
    expect(play.effects).toContainEqual({ kind: 'cancel', token: play.machine.nextToken - 1 });
    play.failed('given up', true);
    if (play.step === 'look') play.done(step === 'start' ? created : undefined);
    expect(play.machine.status).toMatchObject({ State: 'shutdown', Message: 'shutdown' });
    expect(nextDeadline(play.machine)).toBeUndefined();
  });

  test('a start that won the race against the cancellation is stopped', () => {
    const play = new Play().listed().done().done(created).take({ kind: 'desired', state: 'shutdown' }).done(running);
    expect([play.machine.status.State, play.step]).toEqual(['starting', 'stop']);
  });

  test('desired state never goes down', () => {
    const play = new Play('assigned', 'shutdown').take({ kind: 'desired', state: 'running' });
    expect(play.machine.desired).toBe('shutdown');
  });

  test('an unassigned task stops, removes its container and is forgotten', () => {
    const play = new Play().run().take({ kind: 'unassigned' });
    expect(play.step).toBe('stop');
    expect(play.done(ended(143)).step).toBe('remove');
    expect(play.done().effects).toEqual([{ kind: 'forget' }]);
  });

  test('a task that is to be removed removes its container without being told again, and stays until it is withdrawn', () => {
    const play = new Play().run().take({ kind: 'desired', state: 'remove' });
    expect(play.step).toBe('stop');
    play.done({ ...running, phase: 'ended', pid: 0 });
    expect([play.machine.status.State, play.step]).toEqual(['shutdown', 'remove']);
    expect(play.done().effects).toEqual([]);
    expect(play.take({ kind: 'unassigned' }).effects).toEqual([{ kind: 'forget' }]);
  });

  test('one whose managers withdraw it while its container is being removed is forgotten after that', () => {
    const play = new Play().run().take({ kind: 'desired', state: 'remove' }).done(ended(0));
    expect(play.take({ kind: 'unassigned' }).effects).toEqual([]);
    expect(play.done().effects).toEqual([{ kind: 'forget' }]);
  });

  test('news out of order take back neither an end nor a start', () => {
    const play = new Play().run().take({ kind: 'seen', container: ended(0) });
    play.take({ kind: 'seen', container: running }).take({ kind: 'seen', container: created });
    expect(play.machine.container?.phase).toBe('ended');
  });
});

describe('a task that balancers lead to', () => {
  const play = () => new Play('assigned', 'running', { isBalanced: true }).run();

  test.each(['shutdown', 'remove'] as const)('stops for %s once they leave it out', (state) => {
    const stopping = play().take({ kind: 'desired', state });
    expect([stopping.step, stopping.machine.status.State]).toEqual([undefined, 'running']);
    expect(stopping.take({ kind: 'withdrawn' }).step).toBe('stop');
  });

  test('stops after a while when nobody says that they do', () => {
    const stopping = play().take({ kind: 'desired', state: 'shutdown' });
    expect(nextDeadline(stopping.machine)).toBe(stopping.now + WITHDRAWAL_MS);
    expect(stopping.wait(WITHDRAWAL_MS - 1).step).toBeUndefined();
    expect(stopping.wait(1).step).toBe('stop');
  });

  test('stops at once where it was in none: withdrawn before, unhealthy, or assigned no more', () => {
    expect(play().take({ kind: 'withdrawn' }).take({ kind: 'desired', state: 'shutdown' }).step).toBe('stop');
    expect(play().take({ kind: 'seen', container: { ...running, health: 'unhealthy' } }).step).toBe('stop');
    expect(play().take({ kind: 'unassigned' }).step).toBe('stop');
  });

  test('may end by itself meanwhile', () => {
    const stopping = play()
      .take({ kind: 'desired', state: 'shutdown' })
      .take({ kind: 'seen', container: ended(0) });
    expect([stopping.step, stopping.machine.status.State]).toEqual([undefined, 'shutdown']);
    expect(nextDeadline(stopping.machine)).toBeUndefined();
  });
});

describe('errors that pass', () => {
  test('are tried again with growing pauses, and the status says why', () => {
    const play = new Play().listed();
    for (let pauseMs = STEP_BACKOFF.initialMs; pauseMs <= STEP_BACKOFF.maxMs * 2; pauseMs *= 2) {
      play.failed('engine is away', true);
      expect(play.machine.status).toMatchObject({ State: 'preparing', Err: 'engine is away (will try again)' });
      expect(nextDeadline(play.machine)).toBe(play.now + Math.min(pauseMs, STEP_BACKOFF.maxMs));
      play.wait(Math.min(pauseMs, STEP_BACKOFF.maxMs));
      expect(play.step).toBe('pull');
    }
    expect(play.done().machine.status.Err).toBeUndefined();
  });

  test('an outage keeps the state and is told, its end takes that back', () => {
    const play = new Play().run().take({ kind: 'engineLost', text: 'no engine' });
    expect(play.machine.status).toMatchObject({ State: 'running', Err: 'no engine' });
    play.listed(running);
    expect(play.machine.status.State).toBe('running');
    expect(play.machine.status.Err).toBeUndefined();
  });

  test('a list in between tries again at once and keeps saying why it waits', () => {
    const play = new Play().listed().failed('busy', true).listed();
    expect([play.step, play.machine.status.Err]).toEqual(['pull', 'busy (will try again)']);
    expect(play.done().machine.status.Err).toBeUndefined();
  });

  test('a container that the engine can not stop is removed by force', () => {
    const play = new Play().run().take({ kind: 'desired', state: 'shutdown' });
    for (let time = 1; time <= STOP_REFUSALS_BEFORE_FORCE; time++)
      play.failed('did not exit', false).wait(STEP_BACKOFF.maxMs).done(running);
    expect(play.step).toBe('remove');
    expect(play.done().machine.status).toMatchObject({
      State: 'shutdown',
      ContainerStatus: { ContainerID: id, PID: 0 },
    });
  });

  test('a start without effect does not spin', () => {
    const play = new Play().listed().done().done(created).done(created);
    expect([play.step, play.machine.status.Err]).toEqual([undefined, expect.stringContaining('will try again')]);
  });
});

describe('after a reboot', () => {
  test('a manager learns what died, and that the machine restarted', () => {
    const play = new Play('running').listed(ended(255), true);
    expect(play.machine.status.State).toBe('running');
    play.take({ kind: 'managerReached' });
    expect(play.machine.status).toMatchObject({
      State: 'failed',
      Message: 'the machine restarted',
      Err: 'task: non-zero exit (255)',
    });
  });

  test('without a manager the task is started again', () => {
    const play = new Play('running').listed(ended(255), true).wait(ALONE_RESTART_MS);
    expect(play.step).toBe('start');
    play.done({ ...running, startedAt: '1970-01-01T00:01:00Z', pid: 7 });
    expect(play.machine.status).toMatchObject({
      State: 'running',
      Message: 'started again after the machine restarted',
      ContainerStatus: { PID: 7 },
    });
  });

  test('one that was failing before is judged anew', () => {
    const play = new Play('running');
    play.machine = { ...play.machine, status: { ...play.machine.status, IsFailing: true } };
    play.listed(ended(255), true).wait(ALONE_RESTART_MS);
    play.done({ ...running, startedAt: '1970-01-01T00:01:00Z', health: 'starting' });
    expect([play.step, play.machine.status.State, play.machine.status.IsFailing]).toEqual([
      undefined,
      'running',
      undefined,
    ]);
  });

  test('a job that had finished is complete; one whose policy forbids it does not start again', () => {
    expect(new Play('running', 'complete', { restartsAlone: false }).listed(ended(0), true).machine.status.State).toBe(
      'complete',
    );
    const job = new Play('running', 'complete').listed(ended(255), true);
    expect([job.machine.status.State, job.step]).toEqual(['failed', undefined]);
    const play = new Play('running', 'running', { restartsAlone: false }).listed(ended(0), true);
    expect(play.machine.status).toMatchObject({ State: 'failed', Err: 'the container ended with the machine' });
  });
});
