import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { SendRequest } from './harness/request.ts';
import { startApi } from './harness/start-api.ts';

// Covers behavior that is not in the recording: cases where Ruche validates more, reports more, or resolves better than
// Docker.

let api: Awaited<ReturnType<typeof startApi>>;

const request: SendRequest = (method, path, body) => api.request(method, path, body);

const createOverlay = (Name: string, overrides: object = {}) =>
  request('POST', '/networks/create', { Name, Driver: 'overlay', ...overrides });
const subnet = (Subnet: string) => ({ IPAM: { Config: [{ Subnet }] } });
const createService = (Name: string, overrides: object = {}, task: object = {}) =>
  request('POST', '/services/create', {
    Name,
    TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' }, ...task },
    Mode: { Replicated: { Replicas: 0 } },
    ...overrides,
  });
const publish = (port: object) => ({ EndpointSpec: { Ports: [{ TargetPort: 80, ...port }] } });

beforeAll(async () => {
  api = await startApi();
  const init = { ListenAddr: '192.0.2.7:2377', AdvertiseAddr: '192.0.2.7' };
  expect((await request('POST', '/swarm/init', init)).status).toBe(200);
});

afterAll(async () => {
  await api.stop();
  expect(api.faults).toEqual([]);
});

describe('networks', () => {
  test('have a subnet as soon as the create request returns', async () => {
    const { body } = await createOverlay('first');
    const inspected = await request('GET', `/networks/${body.Id}`);
    expect(inspected.body.IPAM.Config).toEqual([{ Subnet: '10.0.1.0/24', Gateway: '10.0.1.1' }]);
    expect(body.Warning).toBe('');
  });

  test.each([
    [subnet('10.0.1.128/25'), 'subnet 10.0.1.128/25 overlaps subnet 10.0.1.0/24 of network first'],
    [
      { Options: { 'com.docker.network.driver.overlay.vxlanid_list': '4096' } },
      'VXLAN ID 4096 is already used by network ingress',
    ],
  ])('are rejected if a requested subnet or VXLAN ID is in use: %j', async (overrides, message) => {
    const { status, body } = await createOverlay('second', overrides);
    expect([status, body.message]).toEqual([409, expect.stringContaining(message)]);
  });

  test('report address usage and cannot be removed while in use', async () => {
    await createOverlay('small', subnet('10.77.0.0/28'));
    await createService('user', {}, { Networks: [{ Target: 'small' }] });
    const { body } = await request('GET', '/networks/small?verbose=true');
    expect(body.Status.IPAM.Subnets).toEqual({ '10.77.0.0/28': { IPsInUse: 4, DynamicIPsAvailable: 12 } });
    expect((await request('DELETE', '/networks/small')).status).toBe(400);
    expect((await request('DELETE', '/services/user')).status).toBe(200);
    // The service's virtual IP is still in its reuse cooldown.
    const later = await request('GET', '/networks/small?verbose=true');
    expect(later.body.Status.IPAM.Subnets['10.77.0.0/28'].IPsInUse).toBe(4);
    expect((await request('DELETE', '/networks/small')).status).toBe(204);
  });

  test('use their name as their ID if they are predefined on every node', async () => {
    const host = await request('GET', '/networks/host?scope=swarm');
    expect(host.body).toMatchObject({ Id: 'host', Scope: 'swarm' });
    await createService('onhost', {}, { Networks: [{ Target: host.body.Id }] });
    const { body } = await request('GET', '/services/onhost');
    expect(body.Spec.TaskTemplate.Networks).toEqual([{ Target: 'host' }]);
    expect(body.Endpoint).toEqual({ Spec: {} });
  });

  test('cannot have overlapping subnets across the bridge and overlay drivers', async () => {
    const bridge = { Name: 'lan', Driver: 'bridge', Scope: 'swarm' };
    const createError = async (body: object) => (await request('POST', '/networks/create', body)).body.message;
    expect(await createError({ ...bridge, ...subnet('10.0.0.0/24') })).toContain('ingress');
    expect(await createError({ ...bridge, ...subnet('172.30.0.0/24') })).toBeUndefined();
    expect(await createError({ Name: 'wide', Driver: 'overlay', ...subnet('172.30.0.0/16') })).toContain('lan');
  });

  test('with node-local configuration get no addresses from the cluster', async () => {
    const mac = { Name: 'mac', Driver: 'macvlan', Scope: 'swarm', ConfigFrom: { Network: 'config' } };
    const conflicting = await request('POST', '/networks/create', { ...mac, ...subnet('192.0.2.0/24') });
    expect([conflicting.status, conflicting.body.message]).toEqual([
      403,
      expect.stringContaining('are not supported if'),
    ]);
    const created = await request('POST', '/networks/create', mac);
    expect(created).toMatchObject({
      status: 201,
      body: { Warning: expect.stringContaining('has the driver macvlan') },
    });
    const inspected = { Driver: 'macvlan', ConfigFrom: { Network: 'config' }, IPAM: { Config: [] } };
    expect((await request('GET', '/networks/mac')).body).toMatchObject(inspected);
    const onMac = { Networks: [{ Target: 'mac' }] };
    expect((await createService('onmac', {}, onMac)).status).toBe(201);
    expect((await request('GET', '/services/onmac')).body.Endpoint).toEqual({ Spec: {} });
    const published = await createService('port', publish({ PublishedPort: 8070, PublishMode: 'host' }), onMac);
    expect([published.status, published.body.message]).toEqual([400, expect.stringContaining('at its own IP address')]);
  });
});

describe('ports', () => {
  test('conflict across services, even if dynamically assigned, until the service is removed', async () => {
    const { body: created } = await createService('dynamic', publish({}));
    expect(created.Warnings).toBeNull();
    const ports = async () => (await request('GET', '/services/dynamic')).body.Endpoint.Ports;
    await expect.poll(ports).toMatchObject([{ PublishedPort: 30000 }]);
    const { status, body } = await createService('fixed', publish({ PublishedPort: 30_000 }));
    expect([status, body.message]).toEqual([
      400,
      expect.stringContaining("port '30000' is already in use by service 'dynamic'"),
    ]);
    await request('DELETE', '/services/dynamic');
    expect((await createService('fixed', publish({ PublishedPort: 30_000 }))).status).toBe(201);
  });

  test('only one of several concurrent requests for a port succeeds', async () => {
    const responses = await Promise.all(
      [1, 2, 3].map((n) => createService(`race${n}`, publish({ PublishedPort: 9_000 }))),
    );
    expect(responses.map(({ status }) => status).sort()).toEqual([201, 400, 400]);
  });

  test('a rollback is rejected if another service now uses a port of the previous spec', async () => {
    const name = 'roller';
    await createService(name, publish({ PublishedPort: 9_100 }));
    const update = async (query: string, overrides: object) => {
      const { body } = await request('GET', `/services/${name}`);
      const version = body.Version.Index;
      return request('POST', `/services/${name}/update?version=${version}${query}`, { ...body.Spec, ...overrides });
    };
    expect((await update('', { EndpointSpec: {} })).status).toBe(200);
    expect((await createService('taker', publish({ PublishedPort: 9_100 }))).status).toBe(201);
    const { status, body } = await update('&rollback=previous', {});
    expect([status, body.message]).toEqual([400, expect.stringContaining("in use by service 'taker'")]);
  });
});
