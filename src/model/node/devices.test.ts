import { expect, test } from 'vitest';
import { nodeObject } from '../../../test/support/store/fixtures.ts';
import { type HostNeeds, unmetNeeds } from './devices.ts';
import { CDI_RESOURCE_PREFIX } from './generic-resources.ts';

test.each(['null', '5', '{}', '[null]'])('ignores the device report %s, which a 0.2.0 manager would store', (json) => {
  const Internal = JSON.parse(`{"Devices": ${json}, "CdiAliases": ${json}}`);
  const gpu = { NamedResourceSpec: { Kind: `${CDI_RESOURCE_PREFIX}example.com/gpu`, Value: '0' } };
  const node = nodeObject({ description: { Internal, Resources: { GenericResources: [gpu] } } });
  const needs: HostNeeds = { devices: ['/dev/fuse'], addresses: [], gpus: [{ select: 'name', name: 'other' }] };
  expect(unmetNeeds(needs, node)).toEqual(['device /dev/fuse', 'GPUs (device=other)']);
});
