import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Node } from '../model/index.ts';
import type { SshSession } from './machine.ts';
import { planReboot } from './reboot.ts';
import { RESTART_GRACE_MS } from './upgrade.ts';

/** Two workers. A database has its only replica on `b`, and another service never works. */
class FakeCluster {
  readonly events: string[] = [];
  readonly predictedServices: object[] = [];
  /** The states that the proxy of `a` reports, one for each request while `a` is not drained. */
  readonly proxyStates: string[] = [];
  readonly nodes = ['a', 'b'].map((ID) => ({
    ID,
    Version: { Index: 1 },
    Status: { State: 'ready' },
    Spec: { Role: 'worker', Availability: 'active', Labels: { 'ruche.ssh': ID } } as Node['Spec'],
  }));
  readonly #socket = join(tmpdir(), `ruche-reboot-${randomUUID()}`);
  #database: 'ready' | 'stopped' | 'starting' | 'started' = 'ready';
  #skippedMs = 0;
  #polls = 0;

  async start(): Promise<this> {
    const server = createServer(async (request, response) => {
      const body = await text(request);
      response.setHeader('Content-Type', 'application/json');
      response.end(JSON.stringify(this.#respond(request.url ?? '', body)));
    });
    const now = performance.now.bind(performance);
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + this.#skippedMs);
    onTestFinished(() => {
      clock.mockRestore();
      server.close();
    });
    await once(server.listen(this.#socket), 'listening');
    return this;
  }

  /** Runs the command and returns its plan. It never gets past the SSH command that starts with `lastCommand`. */
  async reboot(names: string[], lastCommand?: string): Promise<readonly string[]> {
    const interruption = Promise.withResolvers<void>();
    const connect = async (NodeID: string) => ({
      membership: async () => {
        this.#skippedMs += RESTART_GRACE_MS;
        return { NodeID, LocalNodeState: 'active' };
      },
      report: () => undefined,
      run: async (command: string) => {
        if (command === 'systemctl --no-block reboot') this.events.push(`reboot ${NodeID}`);
        if (lastCommand === undefined || !command.startsWith(lastCommand)) return '';
        interruption.resolve();
        return await new Promise(() => undefined);
      },
    });
    const plan = await planReboot({ connect } as unknown as SshSession, this.#socket, names);
    await Promise.race([plan.apply(), interruption.promise]);
    return plan.lines;
  }

  #respond(path: string, body: string): unknown {
    const [, collection, id, action] = new URL(path, 'http://cluster').pathname.split('/');
    if (path.includes('/what-if')) return { Services: this.predictedServices, Risks: [] };
    if (path.endsWith('/drain-preview')) return [];
    if (path.endsWith('/unstable-services')) return this.#unstable();
    if (path.endsWith('/ingress')) {
      const State = this.nodes[0]?.Spec.Availability === 'drain' ? undefined : this.proxyStates.shift();
      if (State !== undefined) this.events.push(`proxy ${State}`);
      return { Nodes: State === undefined ? [] : [{ ID: 'a', State }] };
    }
    if (collection === 'swarm') return { UnlockKey: '' };
    if (collection === 'tasks')
      return [
        { ServiceID: 'db', Status: { State: 'shutdown' } },
        { ServiceID: 'broken', Status: { State: 'failed' } },
      ];
    const node = this.nodes.find(({ ID }) => ID === id);
    if (node === undefined || action !== 'update') return node ?? this.nodes;
    const before = node.Spec.Availability;
    node.Spec = JSON.parse(body);
    if (node.Spec.Availability !== before) this.events.push(`${node.Spec.Availability} ${id}`);
    if (id === 'b') this.#database = node.Spec.Availability === 'drain' ? 'stopped' : 'starting';
    return {};
  }

  /** Each request brings a starting database one step further. */
  #unstable() {
    // The broken service crashes in a loop, so it is ready at every other request.
    const services = [{ ID: 'broken', Down: ++this.#polls % 2 }];
    if (this.#database !== 'ready') services.push({ ID: 'db', Down: this.#database === 'started' ? 0 : 1 });
    if (this.#database === 'starting') this.#database = 'started';
    else if (this.#database === 'started') this.#database = 'ready';
    else if (this.#database === 'ready' && this.events.at(-1) === 'active b') this.events.push('db ready');
    // No test would finish if a reboot waited for this preview, which never recovers from the first drain.
    if (this.events.length > 0) services.push({ ID: 'shop--preview-a_web', Down: 1 });
    return services.map((service) => ({ ...service, Name: service.ID, Unstable: 1 }));
  }
}

test.each([
  ['before', 'touch'],
  ['after', 'ls'],
])(
  'a run that was interrupted %s a reboot resumes there, and waits for the services that it stopped',
  async (_when, command) => {
    const cluster = await new FakeCluster().start();
    const before = structuredClone(cluster.nodes);
    await cluster.reboot(['b'], command);
    expect(cluster.events.splice(0)).toContain('drain b');
    await cluster.reboot([]);
    expect(cluster.events).toEqual(['reboot b', 'active b', 'db ready', 'drain a', 'reboot a', 'active a']);
    expect(cluster.nodes).toEqual(before);
  },
);

test.each([
  ['waits for the proxy of a rebooted node', ['running', 'starting', 'failing', 'running'], 4],
  ['does not wait for a proxy that was already failing', ['failing', 'failing'], 1],
])('a run %s', async (_title, states, requests) => {
  const cluster = await new FakeCluster().start();
  cluster.proxyStates.push(...states);
  await cluster.reboot(['a']);
  const [before, ...after] = states.slice(0, requests).map((state) => `proxy ${state}`);
  expect(cluster.events).toEqual([before, 'drain a', 'reboot a', 'active a', ...after]);
});

test('the plan names a node that an interrupted run has left drained', async () => {
  const cluster = await new FakeCluster().start();
  await cluster.reboot(['b'], 'ls');
  expect(await cluster.reboot(['a'])).toContainEqual(expect.stringContaining('b is skipped, and stays drained'));
});

test('the plan says which services move to their standby', async () => {
  const cluster = await new FakeCluster().start();
  cluster.predictedServices.push({ Name: 'db', Before: 1, After: 1, Interrupted: true, UsesStandby: true });
  expect(await cluster.reboot(['a'], 'touch')).toEqual([expect.stringMatching(/^a: moves db to the standby/)]);
});
