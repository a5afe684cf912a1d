import { expect, test } from 'vitest';
import { toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { ServiceSpec } from '../../../model/index.ts';

/** Updates a service from `TaskTemplate` to a failing spec without dependencies, and returns the final status. */
function failUpdate(world: World, TaskTemplate: ServiceSpec['TaskTemplate'] & {}, duringUpdate?: () => void) {
  world.addNode();
  world.agents.setBehavior('web:2', { exitsAfterMs: 3_000, exitCode: 1 });
  const { ID } = world.createService(web(1, { TaskTemplate, UpdateConfig: { FailureAction: 'rollback' } }));
  world.run(10);
  world.updateService(ID, (spec) => toImage('web:2')({ ...spec, TaskTemplate: {} }));
  world.run(2);
  duringUpdate?.();
  world.run(60);
  return world.service(ID).UpdateStatus;
}

test.each([
  ['rolls back if the previous network still exists', 'rollback_completed', false],
  ['pauses if the previous network was removed', 'paused', true],
])('a failed update %s', (_title, State, isRemoved) => {
  const world = new World();
  const { ID } = world.createNetwork({ Name: 'old' });
  const status = failUpdate(world, { Networks: [{ Target: ID }] }, () => {
    if (isRemoved) world.removeNetwork(ID);
  });
  expect(status?.State).toBe(State);
  expect(status?.Message.includes(`were removed: network ${ID}`)).toBe(isRemoved);
});

test('a failed update pauses and names the missing secrets and configs of the previous spec', () => {
  const File = { Name: 'file', UID: '0', GID: '0', Mode: 0o444 };
  const ContainerSpec = {
    Image: 'web:1',
    Secrets: [{ SecretID: 's1', SecretName: 'key', File }],
    Configs: [{ ConfigID: 'c1', ConfigName: 'site', File }],
  };
  expect(failUpdate(new World(), { ContainerSpec })).toMatchObject({
    State: 'paused',
    Message: expect.stringContaining('were removed: secret key, config site;'),
  });
});

test('a failed update pauses if another stack has taken a host name of the previous spec', () => {
  const world = new World();
  world.addNode();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  world.agents.setBehavior('web:2', { exitsAfterMs: 3_000, exitCode: 1 });
  const Labels = { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80' };
  const { ID } = world.createService(web(1, { Labels, UpdateConfig: { FailureAction: 'rollback' } }));
  world.run(10);
  world.updateService(ID, (spec) => toImage('web:2')({ ...spec, Labels: {} }));
  world.createService(web(1, { Name: 'other', Labels: { ...Labels, 'com.docker.stack.namespace': 'other' } }));
  world.run(60);
  expect(world.service(ID).UpdateStatus).toMatchObject({
    State: 'paused',
    Message: expect.stringContaining('cannot roll back, because the host name shop.test belongs to another stack'),
  });
});

test('a failed update pauses if the ingress has taken a port of the previous spec', () => {
  const world = new World();
  world.addNode();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  world.agents.setBehavior('web:2', { exitsAfterMs: 3_000, exitCode: 1 });
  const EndpointSpec = { Ports: [{ PublishedPort: 80, TargetPort: 80 }] };
  const { ID } = world.createService(web(1, { EndpointSpec, UpdateConfig: { FailureAction: 'rollback' } }));
  world.run(10);
  world.updateService(ID, (spec) => toImage('web:2')({ ...spec, EndpointSpec: {} }));
  world.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true' } });
  world.run(60);
  expect(world.service(ID).UpdateStatus).toMatchObject({
    State: 'paused',
    Message: expect.stringContaining('cannot roll back, because the HTTP ingress uses port 80'),
  });
});

test('a failed update pauses if the certificate of a previous route was removed', () => {
  const world = new World();
  world.addNode();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  world.agents.setBehavior('web:2', { exitsAfterMs: 3_000, exitCode: 1 });
  const Labels = { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80', 'ruche.http.tls': 'secret:old' };
  const { ID } = world.createService(web(1, { Labels, UpdateConfig: { FailureAction: 'rollback' } }));
  world.run(10);
  world.updateService(ID, (spec) => toImage('web:2')({ ...spec, Labels: { ...Labels, 'ruche.http.tls': 'acme' } }));
  world.run(60);
  expect(world.service(ID).UpdateStatus).toMatchObject({
    State: 'paused',
    Message: expect.stringContaining('were removed: secret old;'),
  });
});
