import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import {
  blocksIpv6Clients,
  blocksMetadata,
  LEVEL_0_7,
  type NodeRange,
  type ServiceSpec,
  STACK_LABEL,
} from '../../../model/index.ts';

const EndpointSpec = {
  Ports: [{ Protocol: 'tcp', PublishMode: 'host', TargetPort: 25, PublishedPort: 25 }],
} as const;

function mail(image: string, Labels = {}) {
  const entry = service('mail', image);
  return { ...entry, Spec: { ...entry.Spec, EndpointSpec, Labels: { ...entry.Spec?.Labels, ...Labels } } };
}

/** Returns a cluster that has opened a state of version 0.6 with a mail server. */
function upgraded(address: string): StackWorld {
  const world = new StackWorld();
  world.deploy([mail('mail:1')]);
  world.setFeatureLevel(LEVEL_0_7 - 1);
  const Ranges: NodeRange[] = [{ Kind: 'address', Prefix: address, Interface: 'eth0' }];
  const Ruche = { Version: '0.7.0', OldestLevel: LEVEL_0_7, NewestLevel: LEVEL_0_7 };
  world.addNodes(1, { role: 'manager' });
  for (const { ID } of world.view.list('node'))
    world.changeNode(ID, (node) => ({ ...node, Description: { ...node.Description, Internal: { Ranges, Ruche } } }));
  world.run(0);
  expect(world.view.cluster()?.Internal.FeatureLevel).toBe(LEVEL_0_7);
  return world;
}

test('an upgrade takes nothing from existing stacks, and gives nothing to new ones or to previews', () => {
  const { view } = upgraded('192.0.2.1/32');
  const limitsOf = (Name: string, Labels = {}) => {
    const spec: ServiceSpec = { Name, Labels: { [STACK_LABEL]: Name.split('_')[0] ?? '', ...Labels } };
    return { metadata: !blocksMetadata(view, spec), ipv6: !blocksIpv6Clients(view, spec) };
  };
  const allowing = { 'ruche.network.metadata': 'true', 'ruche.ports.ipv6': 'true' };
  const declining = { 'ruche.network.metadata': 'false', 'ruche.ports.ipv6': 'false' };
  expect(limitsOf('shop_mail')).toEqual({ metadata: true, ipv6: true });
  expect(limitsOf('shop_mail', declining)).toEqual({ metadata: false, ipv6: false });
  expect(limitsOf('shop_later')).toEqual({ metadata: true, ipv6: false });
  expect(limitsOf('blog_web')).toEqual({ metadata: false, ipv6: false });
  expect(limitsOf('blog_web', allowing)).toEqual({ metadata: true, ipv6: true });
  expect(limitsOf('shop--preview-pr-1_mail', allowing).metadata).toBe(false);
});

test('the next deployment must choose if a node has an IPv6 address, but a rollback need not', () => {
  const world = upgraded('2001:db8::1/128');
  expect(() => world.start([mail('mail:2')])).toThrow(/shop_mail: .*IPv6 clients.*ruche.ports.ipv6: "true"/);
  world.deploy([mail('mail:2', { 'ruche.ports.ipv6': 'false' })]);
  expect(blocksIpv6Clients(world.view, world.named('mail').Spec)).toBe(true);
  expect(world.startRollback().changes).toMatchObject([{ action: 'update' }]);
});

test('the next deployment is not refused if no node has an IPv6 address', () => {
  expect(upgraded('192.0.2.1/32').start([mail('mail:2')]).changes).toMatchObject([{ action: 'update' }]);
});
