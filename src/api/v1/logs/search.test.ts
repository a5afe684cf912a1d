import { createServer } from 'node:http';
import { duplexPair } from 'node:stream';
import { text } from 'node:stream/consumers';
import { describe, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { cluster, put, write } from '../../../../test/support/store/fixtures.ts';
import { assert } from '../../../base/index.ts';
import { signTask } from '../../../ca/index.ts';
import { accessLogId, type LogScan, type TaskLog } from '../../../engine/index.ts';
import { type Node, Permissions, STACK_LABEL } from '../../../model/index.ts';
import { logListMethod, type NodePorts } from './node-client.ts';
import { parseLogQuery } from './query.ts';
import { LogSearch } from './search.ts';

const KEY = 'key';
const END = '{"kind":"end"}\n';
const timeOf = (second: number) => new Date(second * 1_000).toISOString().replace('Z', '000000Z');
const viewerOf = (Stack: string) => new Permissions([{ Role: 'viewer', Stack }]);

/** A log with one line, whose text is the task's ID. */
function logOf(second: number, taskId: string, changes: Partial<TaskLog> = {}): TaskLog {
  const [containerId, createdAt] = [String(second).padStart(64, '0'), timeOf(second)];
  const service = { serviceId: 'service1', serviceName: 'web' };
  return { containerId, taskId, slot: 1, ...service, createdAt, endedAt: createdAt, ...changes };
}

const signed = (nodeId: string, stack: string, log: TaskLog) => ({
  ...log,
  signature: signTask(KEY, { ...log, nodeId }, stack),
});

interface FakeNode {
  readonly logs: readonly TaskLog[];
  /** Replaces the output of a scan. */
  readonly output?: string;
  readonly status?: number;
  readonly isSilent?: true;
}

/** The store has the service `web` of the stack `shop`, and its task `task1` on `node1`. */
function setUp(nodes: Readonly<Record<string, FakeNode>>) {
  const service = { name: 'web', spec: { Labels: { [STACK_LABEL]: 'shop' } } };
  const store = cluster({ service, nodes: 2, tasks: [{ node: 'node1', slot: 1, state: 'running' }] });
  const stored = store.cluster();
  assert(stored !== undefined, 'the fixture has a cluster');
  write(store, [put('cluster', { ...stored, Internal: { ...stored.Internal, LogKey: KEY } })]);
  const openTunnel = async ({ ID }: Node) => {
    const { logs = [], output, status = 200, isSilent } = nodes[ID] ?? {};
    const server = createServer(async (request, response) => {
      const body = await text(request);
      if (isSilent) return;
      response.statusCode = status;
      if (`POST ${request.url}` === logListMethod.endpoint)
        return void response.end(`${JSON.stringify({ now: timeOf(99), logs })}\n`);
      const requested = (JSON.parse(body) as LogScan).logs.map(({ containerId }) => containerId);
      const lines = logs
        .filter(({ containerId }) => requested.includes(containerId))
        .map((log) => `${JSON.stringify([requested.indexOf(log.containerId), log.createdAt, 'stdout', log.taskId])}\n`);
      response.end(output ?? lines.join('') + END);
    });
    const [near, far] = duplexPair();
    server.emit('connection', far);
    return near;
  };
  const clock = new ManualClock();
  const swarm = { manager: () => ({ view: () => store }), membership: () => ({ kind: 'inactive' }) };
  const ports = { clock, swarm, tunnels: { openTunnel } } as unknown as NodePorts; // Stubs only what a search uses.
  const start = (query: string, permissions?: Permissions) =>
    new LogSearch(
      ports,
      parseLogQuery(new URLSearchParams(query)),
      permissions && { userId: 'user', permissions },
      new AbortController().signal,
    );
  const search = async (query = 'service=web', permissions?: Permissions) => {
    const started = start(query, permissions);
    await started.listAll();
    return collect(started);
  };
  return { store, clock, start, search };
}

async function collect(search: LogSearch): Promise<string[]> {
  const found: string[] = [];
  for await (const messages of search.existingLines())
    for (const message of messages) {
      if (message.Type === 'line') found.push(message.Text);
      if (message.Type === 'missing') found.push(`${message.Node}: ${message.Error}`);
    }
  return found;
}

test('merges the current and past tasks of all nodes, and selects by time, task, tail and replica', async () => {
  const { endedAt: _, ...running } = logOf(40, 'task1');
  const { search } = setUp({
    node1: { logs: [signed('node1', 'shop', logOf(10, 'first')), running] },
    node2: { logs: [logOf(20, 'other', { slot: 2 }), logOf(30, 'second')].map((log) => signed('node2', 'shop', log)) },
  });
  expect(await search()).toEqual(['first', 'other', 'second', 'task1']);
  expect(await search('service=service1&tail=2')).toEqual(['second', 'task1']);
  expect(await search('service=web&previous=1')).toEqual(['other', 'second']);
  expect(await search('service=web&task=fir')).toEqual(['first']);
  expect(await search(`service=web&since=${timeOf(19)}&until=${timeOf(35)}`)).toEqual(['other', 'second']);
});

test('reports lost logs and cut logs, but only if their lines could be in the result', async () => {
  const lost = signed('node2', 'shop', logOf(20, 'lost', { loss: 'disk-pressure' }));
  const { search } = setUp({
    node1: { logs: [logOf(30, 'task1', { endedAt: timeOf(31) })] },
    node2: { logs: [signed('node2', 'shop', logOf(10, 'older')), lost] },
  });
  const loss = `node2: logs of web from before ${timeOf(20)} were deleted because of disk pressure`;
  expect(await search()).toEqual(['older', 'task1', loss]);
  expect(await search('service=web&tail=2')).toEqual(['older', 'task1', loss]);
  expect(await search(`service=web&until=${timeOf(15)}`)).toEqual(['older', loss]);
  for (const query of ['tail=1', `since=${timeOf(21)}`, 'previous=1'])
    expect(await search(`service=web&${query}`)).toEqual(['task1']);
  await expect(search('service=web', viewerOf('blog'))).rejects.toThrow('service web not found');

  const previous = setUp({ node2: { logs: [signed('node2', 'shop', logOf(10, 'older')), lost] } });
  expect(await previous.search('service=web&previous=1')).toEqual([loss]);

  const output = `{"kind":"cut","log":0,"before":"${timeOf(5)}"}\n[0,"${timeOf(5)}","stdout","line"]\n${END}`;
  const rotated = setUp({ node1: { logs: [logOf(1, 'task1')], output } });
  expect(await rotated.search()).toEqual([
    'line',
    expect.stringContaining(`its lines before ${timeOf(5)} were deleted`),
  ]);
  expect(await rotated.search('service=web&tail=1')).toEqual(['line']);
});

describe('a user of one stack', () => {
  const past = signed('node1', 'blog', logOf(1, 'past', { serviceId: 'removed' }));

  test('sees only the logs of that stack after a name is reused', async () => {
    const { search } = setUp({ node1: { logs: [past, logOf(2, 'task1')] } });
    expect(await search('service=web', viewerOf('shop'))).toEqual(['task1']);
    expect(await search('service=web', viewerOf('blog'))).toEqual(['past']);
    expect(await search()).toEqual(['past', 'task1']);
  });

  test('sees no past logs of a service that has moved between stacks', async () => {
    const { search } = setUp({ node1: { logs: [signed('node1', 'blog', logOf(1, 'moved'))] } });
    expect(await search('service=web', viewerOf('shop'))).toEqual([]);
    await expect(search('service=web', viewerOf('blog'))).rejects.toThrow('service web not found');
  });

  test('cannot tell a hidden service or task from one that does not exist', async () => {
    const { search } = setUp({ node1: { logs: [past, logOf(2, 'task1')] } });
    for (const name of ['web', 'service1', 'absent'])
      await expect(search(`service=${name}`, viewerOf('other'))).rejects.toThrow(
        `service ${name} not found, and no node has logs of it`,
      );
    await expect(search('service=web&task=task1', viewerOf('blog'))).rejects.toThrow('task task1 not found');
  });
});

describe('a hostile worker', () => {
  const own = signed('node2', 'blog', logOf(1, 'own', { serviceId: 'other', serviceName: 'other' }));

  test.each<[string, TaskLog]>([
    ['a task without a signature', logOf(1, 'forged')],
    ['a current task of another node', signed('node2', 'shop', logOf(1, 'task1'))],
    ['the signature of another node', signed('node1', 'shop', logOf(1, 'stolen'))],
    ['the signature of another service', { ...own, serviceId: 'service1', serviceName: 'web' }],
    ['another name for its own service', { ...own, serviceName: 'web' }],
    ['another stack', { ...logOf(1, 'past'), signature: `${signed('node2', 'sho', logOf(1, 'past')).signature}p` }],
  ])('cannot add lines with %s', async (_name, log) => {
    expect(await setUp({ node2: { logs: [log] } }).search()).toEqual([]);
  });

  test.each([
    [`[1,"${timeOf(1)}","stdout","another log"]\n${END}`, 'its response is invalid'],
    [`[0,"${timeOf(1)}","stdout","two\\nlines"]\n${END}`, 'its response is invalid'],
    [`[0,"\\u001b[2J","stdout","text"]\n${END}`, 'its response is invalid'],
    [`${'['.repeat(200_000)}\n`, 'its response is invalid'],
    ['x'.repeat(8 * 1024 ** 2), 'its response is too large'],
    ['{"kind":"end","error":"\\u001b[2J"}\n', ' [2J'],
    [`{"kind":"cut","log":0,"before":"\\u001b[2J"}\n${END}`, 'its response is invalid'],
    ['\n', 'its response has ended early'],
  ])('is reported for invalid output %#, and hides no other lines', async (output, reason) => {
    const { search } = setUp({
      node1: { logs: [logOf(2, 'task1')] },
      node2: { logs: [signed('node2', 'shop', logOf(1, 'past'))], output },
    });
    expect(await search()).toEqual([`node2: ${reason}`, 'task1']);
  });
});

test('names a node that is down, old or silent', async () => {
  const old = setUp({ node2: { logs: [], status: 404 } });
  expect(await old.search()).toEqual([expect.stringMatching(/^node2: .*older version/)]);
  const node = old.store.get('node', 'node2') as Node;
  write(old.store, [put('node', { ...node, Status: { State: 'down' } })]);
  expect(await old.search()).toEqual(['node2: it is down']);
  await expect(old.search('service=absent')).rejects.toThrow('nodes that did not respond (node2)');

  const silent = setUp({ node2: { logs: [], isSilent: true } });
  const search = silent.start('service=web');
  const listed = search.listAll();
  await expect.poll(() => search.listings.size, { timeout: 20_000 }).toBe(1);
  await silent.clock.advance(10_000);
  await listed;
  expect(await collect(search)).toEqual(['node2: it did not respond within 10 seconds']);
});

test.each([
  ['grep=(', 'not a regular expression (unterminated group)'],
  ['grep=[[:digit:]]', 'cannot use [:name:]'],
  ['grep=\\<word\\>', 'cannot use [:name:]'],
  [`grep=${'a'.repeat(1_001)}`, 'more than 1000 characters'],
  ['since=2030-02-30T00:00:00Z', 'expected an RFC 3339 time'],
  ['since=2030-01-02T00:00:00Z&until=2030-01-01T00:00:00Z', 'since must be earlier'],
  ['tail=10001', 'a number from 0 to 10000'],
  ['follow=1&previous=1', 'follow cannot be combined'],
])('rejects the invalid query %#', (query, message) => {
  expect(() => parseLogQuery(new URLSearchParams(`service=web&${query}`))).toThrow(message);
});

test("access logs come only from ingress nodes, and only for the service's current stack and its users", async () => {
  const lineOf = (stack: string, text: string) => logOf(1, text, { containerId: accessLogId('service1', stack) });
  const { store, search } = setUp({
    node1: { logs: [lineOf('shop', 'request'), lineOf('blog', 'earlier stack'), logOf(2, 'task1')] },
    node2: { logs: [lineOf('shop', 'forged')] },
  });
  const [swarm, node, service] = [store.cluster(), store.get('node', 'node1'), store.get('service', 'service1')];
  assert(swarm !== undefined && node !== undefined && service !== undefined, 'the fixture has these objects');
  const configure = (accessLog: string) => {
    const Labels = {
      'ruche.ingress.enabled': 'true',
      'ruche.ingress.node-label': 'edge=true',
      'ruche.ingress.access-log': accessLog,
    };
    write(store, [
      put('cluster', {
        ...swarm,
        Spec: { ...swarm.Spec, Labels },
      }),
    ]);
  };
  const query = 'service=web&access=1';
  configure('off');
  await expect(search(query)).rejects.toThrow('--access-log on');
  configure('on');
  await expect(search(query)).rejects.toThrow('only services with HTTP routes');
  const Labels = { ...service.Spec.Labels, 'ruche.http.host': 'a.test', 'ruche.http.port': '80' };
  write(store, [
    put('node', { ...node, Spec: { ...node.Spec, Labels: { edge: 'true' } } }),
    put('service', { ...service, Spec: { ...service.Spec, Labels } }),
  ]);
  expect(await search(query, viewerOf('shop'))).toEqual(['request']);
  await expect(search(query, viewerOf('blog'))).rejects.toThrow('service web not found');
});
