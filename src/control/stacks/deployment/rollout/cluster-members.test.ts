// @slow

import { expect, test } from 'vitest';
import { stackOf } from '../../../../../test/support/compose-model.ts';
import { OperationWorld } from '../../../../../test/support/control/operation-world.ts';
import { stackRequestOf } from '../../../../compose/index.ts';
import { adviseMembers } from './cluster-members.ts';

const LABEL = 'ruche.dns.publish-unhealthy';
const member = (peer: string, rest = {}) => ({
  image: 'member:1',
  restart: 'always',
  environment: { PEER: `http://${peer}:9200` },
  healthcheck: { test: 'true', start_period: '2m' },
  ...rest,
});

function start(services: object): OperationWorld {
  const world = new OperationWorld();
  world.agents.setBehavior('member:1', { exitsAfterMs: 0, exitCode: 1 });
  const { Services = [], ...rest } = stackRequestOf(
    stackOf({ files: { 'compose.yaml': JSON.stringify({ services }) } }),
  );
  world.start(Services, rest);
  return world;
}

const notesOf = (services: object) => start(services).finish().Notes?.join() ?? '';

test('members that exit without each other fail with the advice', () => {
  expect(notesOf({ one: member('two'), two: member('one') })).toContain(LABEL);
});

test('services that do not name each other fail without the advice', () => {
  expect(notesOf({ one: member('two'), two: member('other') })).not.toContain(LABEL);
});

test('members that name each other get the advice regardless of their start period', () => {
  const slow = { image: 'slow:1' };
  const world = start({ one: member('two', slow), two: member('one', slow) });
  world.run(10);
  expect(adviseMembers(world.view, world.stack)).toMatchObject({ startPeriodMs: 0 });
});

test('the advice for members with published ports is accepted, and is not repeated', () => {
  const notes = notesOf({ one: member('two', { ports: ['9200:80'] }), two: member('one') });
  expect(notes).toContain('ports: [{target: 80, published: 9200, mode: host}]');
  const deploy = { endpoint_mode: 'dnsrr', labels: { [LABEL]: 'true' } };
  const ports = [{ target: 80, published: 9200, mode: 'host' }];
  expect(notesOf({ one: member('two', { deploy, ports }), two: member('one', { deploy }) })).not.toContain(LABEL);
});
