// @slow

import type { RequestOptions } from 'node:https';
import { setImmediate as nextTurn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type AccessApi, inStack, startAccessApi } from '../../../test/support/access.ts';
import { commandFailure, isInProgress, SERVICE_ID_LABEL, withoutCommandOutput } from '../../model/index.ts';
import { commit, requireManager } from '../manager/manager-access.ts';
import { withoutQuotes } from './viewer-redaction.ts';

const MARKER = 'swordfish';
const ERRORS = [
  `task: non-zero exit (1): ${commandFailure('health-check', ['3 times', '1'], `AUTH ${MARKER} failed`)}`,
  `unable to start container process: exec: "redis-server --requirepass ${MARKER}": stat redis-server --requirepass ${MARKER}: no such file`,
];

test('cuts off every output of a command, whatever it says', async () => {
  const kinds = fc.constantFrom('hook', 'backup', 'restore' as const);
  const check = fc.property(kinds, fc.string(), fc.string(), (kind, before, after) => {
    const message = `shop_db: ${commandFailure(kind, ['1'], before + MARKER + after)}`;
    expect(withoutCommandOutput(message)).toMatch(/^shop_db: the \w* ?command exited with code 1$/);
  });
  await fc.assert(check, { seed: 1, numRuns: 100 });
});

test('only an operator of its stack gets the output of a drill', () => {
  const clone = { Stack: 'shop', Results: [{ Service: 'shop_db', Output: [MARKER] }] };
  const entry = { Stack: 'shop', Message: `after 3s; ${commandFailure('drill', ['shop_db'], MARKER)}` };
  const readAs = (operated: string) => withoutQuotes([clone, entry], undefined, (stack) => stack === operated);
  expect(readAs('shop')).toEqual([clone, entry]);
  expect(readAs('other')).toMatchObject([
    { Results: [{ Output: [] }] },
    { Message: 'after 3s; with output from shop_db' },
  ]);
});

describe('through the API', () => {
  const Labels = { ...inStack('cache'), token: MARKER };
  const Spec = {
    Name: 'cache_redis',
    Labels: { ...Labels, 'ruche.drain.timeout': '7s' },
    TaskTemplate: {
      ContainerSpec: {
        Image: 'busybox',
        Command: ['sh', MARKER],
        Args: ['--requirepass', MARKER],
        Healthcheck: { Test: ['CMD', 'true', MARKER] },
        Labels: { ...Labels, 'ruche.probe.liveness': `http://:80/health?key=${MARKER}` },
        Mounts: [{ Type: 'volume', Source: 'cache_data', Target: '/data', VolumeOptions: { Labels } }],
      },
    },
  };
  let api: AccessApi;
  let viewer: RequestOptions;
  let operator: RequestOptions;
  let ids: { service: string; task: string; container: string };

  beforeEach(async () => {
    api = await startAccessApi();
    viewer = await api.user('vera', { Role: 'viewer' }, { Role: 'operator', Stack: 'shop' });
    operator = await api.user('olga', { Role: 'viewer' }, { Role: 'operator', Stack: 'cache' });
    const Secrets = [{ Name: 'cache_key', Labels, Data: btoa('key') }];
    await api.root('POST', '/ruche/v1/stacks/cache/deploy', {
      Services: [{ Spec }],
      Secrets,
      AllowsEmptyVolumes: true,
    });
    while (isInProgress((await api.root('GET', '/ruche/v1/stacks/cache/deployment')).Revision.State)) {
      api.clock.advance(1_000);
      await nextTurn();
    }
    await api.root('POST', '/networks/create', { Name: 'cache_net', Driver: 'overlay', Labels });
    const { ID } = await api.root('GET', '/services/cache_redis');
    const [task] = requireManager(api.swarm).view().tasksOfService(ID);
    ids = { service: ID, task: task?.ID ?? '', container: task?.Status.ContainerStatus?.ContainerID ?? '' };
  });
  afterEach(() => api.stop());

  async function failTask(Err: string): Promise<void> {
    const manager = requireManager(api.swarm);
    const task = manager.view().get('task', ids.task) ?? expect.unreachable();
    const object = { ...task, Status: { ...task.Status, State: 'failed' as const, Err } };
    const changes = [{ kind: 'put', table: 'task', object } as const];
    await commit(api.swarm, new AbortController().signal, 'the task', () => ({ preconditions: [], changes }));
  }

  /** Requests every document that the API has about the stack, and returns the paths that have the marker. */
  async function pathsWithMarker(user: RequestOptions): Promise<string[]> {
    const idOf = (path: string) => (/tasks/.test(path) ? ids.task : /services/.test(path) ? ids.service : 'cache_net');
    const routes = api.state.routes.filter(({ method, deadline }) => method === 'GET' && deadline !== 'unbounded');
    const found: string[] = [];
    for (const { path } of routes.filter((route) => !/^\/(ui|containers|images)/.test(route.path))) {
      const target = path.replace('{id}', idOf(path)).replace('{name}', 'cache').replace('{number}', '1');
      const { raw } = await api.send(user, 'GET', `${target}${path.endsWith('changes') ? '?show-values=true' : ''}`);
      if (raw.includes(MARKER)) found.push(path.replace('/ruche/v1', 'v1'));
    }
    const feed = await api.open(user, 'GET', '/ruche/v1/feed');
    let text = '';
    for await (const chunk of feed) {
      text += chunk;
      if (text.includes('"sync"')) break;
    }
    return text.includes(MARKER) ? [...found, 'feed'] : found;
  }

  test.each(ERRORS)('a viewer gets no value that the operator gets, after the error %s', async (error) => {
    await failTask(error);
    expect(await pathsWithMarker(operator)).toEqual(
      expect.arrayContaining([
        '/services',
        '/tasks/{id}',
        '/secrets',
        '/networks',
        'v1/stacks/{name}/revisions/{number}',
        'v1/stacks/{name}/revisions/{number}/changes',
        'v1/tasks/{id}/explanation',
        'feed',
      ]),
    );
    expect(await pathsWithMarker(viewer)).toEqual([]);
    const { Spec: seen } = (await api.send(viewer, 'GET', '/services/cache_redis')).body;
    expect(seen.Labels).toMatchObject({ ...Spec.Labels, token: '<redacted>' });
  });

  test('a viewer gets no command, label or output of a container', async () => {
    const containerLabels = { ...Labels, [SERVICE_ID_LABEL]: ids.service };
    const documents = {
      '/containers/json': [{ Command: `sh ${MARKER}`, Labels: containerLabels }],
      '/containers/solo/top': { Titles: ['PID', 'CMD'], Processes: [['1', `sh ${MARKER}`]] },
      '/containers/solo/json': {
        Path: MARKER,
        Args: [MARKER],
        State: { Error: ERRORS[1], Health: { Log: [{ ExitCode: 1, Output: MARKER }] } },
        Config: { Cmd: [MARKER], Entrypoint: [MARKER], Healthcheck: { Test: ['CMD', MARKER] }, Labels },
      },
      '/volumes': { Volumes: [{ Name: 'cache_data', Labels }] },
    };
    for (const [path, document] of Object.entries(documents)) {
      api.state.engineResponse = document;
      const { raw } = await api.send(viewer, 'GET', path);
      expect([raw.includes('redacted'), raw.includes(MARKER)], `${path}: ${raw}`).toEqual([true, false]);
    }

    const Actor = { ID: 'container', Attributes: { ...containerLabels, name: 'cache_redis.1' } };
    api.emit({ Type: 'container', Action: 'start', Actor, scope: 'local', time: 1, timeNano: 1_000_000_000n });
    const events = '/events?since=0&until=2&filters={"type":["container"]}';
    expect((await api.send(operator, 'GET', events)).raw).toContain(MARKER);
    expect((await api.send(viewer, 'GET', events)).raw).toMatch(
      /"token":"(<|\\u003c)redacted.*cache_redis.1|cache_redis.1.*"token":"(<|\\u003c)redacted/,
    );
  });
});
