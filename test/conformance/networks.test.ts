import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Ask } from './harness/ask.ts';
import { startApi } from './harness/start-api.ts';

// What no recording shows: where we refuse, tell more, or resolve better than Docker.

let api: Awaited<ReturnType<typeof startApi>>;

const ask: Ask = (method, path, body) => api.ask(method, path, body);

const overlay = (Name: string, more: object = {}) =>
  ask('POST', '/networks/create', { Name, Driver: 'overlay', ...more });
const subnet = (Subnet: string) => ({ IPAM: { Config: [{ Subnet }] } });
const service = (Name: string, more: object = {}, task: object = {}) =>
  ask('POST', '/services/create', {
    Name,
    TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' }, ...task },
    Mode: { Replicated: { Replicas: 0 } },
    ...more,
  });
const publish = (port: object) => ({ EndpointSpec: { Ports: [{ TargetPort: 80, ...port }] } });

beforeAll(async () => {
  api = await startApi();
  const init = { ListenAddr: '192.0.2.7:2377', AdvertiseAddr: '192.0.2.7' };
  expect((await ask('POST', '/swarm/init', init)).status).toBe(200);
});

afterAll(async () => {
  await api.stop();
  expect(api.faults).toEqual([]);
});

describe('networks', () => {
  test('have their subnet when their creation is answered', async () => {
    const { body } = await overlay('first');
    const shown = await ask('GET', `/networks/${body.Id}`);
    expect(shown.body.IPAM.Config).toEqual([{ Subnet: '10.0.1.0/24', Gateway: '10.0.1.1' }]);
    expect(body.Warning).toBe('');
  });

  test.each([
    [subnet('10.0.1.128/25'), 'subnet 10.0.1.128/25 overlaps subnet 10.0.1.0/24 of network first'],
    [
      { Options: { 'com.docker.network.driver.overlay.vxlanid_list': '4096' } },
      'VXLAN id 4096 belongs to network ingress',
    ],
  ])('that want what is taken are refused: %j', async (more, message) => {
    const { status, body } = await overlay('second', more);
    expect([status, body.message]).toEqual([409, expect.stringContaining(message)]);
  });

  test('tell how many addresses are left, and who uses them', async () => {
    await overlay('small', subnet('10.77.0.0/28'));
    await service('user', {}, { Networks: [{ Target: 'small' }] });
    const { body } = await ask('GET', '/networks/small?verbose=true');
    expect(body.Status.IPAM.Subnets).toEqual({ '10.77.0.0/28': { IPsInUse: 4, DynamicIPsAvailable: 12 } });
    expect((await ask('DELETE', '/networks/small')).status).toBe(400);
    expect((await ask('DELETE', '/services/user')).status).toBe(200);
    // Its virtual address rests.
    const later = await ask('GET', '/networks/small?verbose=true');
    expect(later.body.Status.IPAM.Subnets['10.77.0.0/28'].IPsInUse).toBe(4);
    expect((await ask('DELETE', '/networks/small')).status).toBe(204);
  });

  test('that every node has are named by themselves', async () => {
    const host = await ask('GET', '/networks/host?scope=swarm');
    expect(host.body).toMatchObject({ Id: 'host', Scope: 'swarm' });
    await service('onhost', {}, { Networks: [{ Target: host.body.Id }] });
    const { body } = await ask('GET', '/services/onhost');
    expect(body.Spec.TaskTemplate.Networks).toEqual([{ Target: 'host' }]);
    expect(body.Endpoint).toEqual({ Spec: {} });
  });

  test('that are bridges keep off the subnets of overlay networks, and these off theirs', async () => {
    const bridge = { Name: 'lan', Driver: 'bridge', Scope: 'swarm' };
    const refusal = async (body: object) => (await ask('POST', '/networks/create', body)).body.message;
    expect(await refusal({ ...bridge, ...subnet('10.0.0.0/24') })).toContain('ingress');
    expect(await refusal({ ...bridge, ...subnet('172.30.0.0/24') })).toBeUndefined();
    expect(await refusal({ Name: 'wide', Driver: 'overlay', ...subnet('172.30.0.0/16') })).toContain('lan');
  });

  test('that each node has for itself take their settings there, and have no addresses of the cluster', async () => {
    const mac = { Name: 'mac', Driver: 'macvlan', Scope: 'swarm', ConfigFrom: { Network: 'config' } };
    const twice = await ask('POST', '/networks/create', { ...mac, ...subnet('192.0.2.0/24') });
    expect([twice.status, twice.body.message]).toEqual([403, expect.stringContaining('are not supported if')]);
    const made = await ask('POST', '/networks/create', mac);
    expect(made).toMatchObject({ status: 201, body: { Warning: expect.stringContaining('has the driver macvlan') } });
    const shown = { Driver: 'macvlan', ConfigFrom: { Network: 'config' }, IPAM: { Config: [] } };
    expect((await ask('GET', '/networks/mac')).body).toMatchObject(shown);
    const onMac = { Networks: [{ Target: 'mac' }] };
    expect((await service('onmac', {}, onMac)).status).toBe(201);
    expect((await ask('GET', '/services/onmac')).body.Endpoint).toEqual({ Spec: {} });
    const published = await service('port', publish({ PublishedPort: 8070, PublishMode: 'host' }), onMac);
    expect([published.status, published.body.message]).toEqual([400, expect.stringContaining('at its own address')]);
  });
});

describe('ports', () => {
  test('clash over services, also with one that the cluster chose, and are free again afterwards', async () => {
    const { body: created } = await service('dynamic', publish({}));
    expect(created.Warnings).toBeNull();
    const ports = async () => (await ask('GET', '/services/dynamic')).body.Endpoint.Ports;
    await expect.poll(ports).toMatchObject([{ PublishedPort: 30000 }]);
    const { status, body } = await service('fixed', publish({ PublishedPort: 30_000 }));
    expect([status, body.message]).toEqual([
      400,
      expect.stringContaining("port '30000' is already in use by service 'dynamic'"),
    ]);
    await ask('DELETE', '/services/dynamic');
    expect((await service('fixed', publish({ PublishedPort: 30_000 }))).status).toBe(201);
  });

  test('two requests at once for one port: one gets it', async () => {
    const replies = await Promise.all([1, 2, 3].map((n) => service(`race${n}`, publish({ PublishedPort: 9_000 }))));
    expect(replies.map(({ status }) => status).sort()).toEqual([201, 400, 400]);
  });

  test('of a previous spec that others took meanwhile are not rolled back to', async () => {
    const name = 'roller';
    await service(name, publish({ PublishedPort: 9_100 }));
    const update = async (query: string, more: object) => {
      const { body } = await ask('GET', `/services/${name}`);
      const version = body.Version.Index;
      return ask('POST', `/services/${name}/update?version=${version}${query}`, { ...body.Spec, ...more });
    };
    expect((await update('', { EndpointSpec: {} })).status).toBe(200);
    expect((await service('taker', publish({ PublishedPort: 9_100 }))).status).toBe(201);
    const { status, body } = await update('&rollback=previous', {});
    expect([status, body.message]).toEqual([400, expect.stringContaining("in use by service 'taker'")]);
  });
});
