import { expect, test } from 'vitest';
import { VOLUME_CLAIM_LABEL } from '../access/volume-claims.ts';
import { dataMounts } from './local-volumes.ts';

test("an operator's claim does not make a read-only mount the data of its service", () => {
  const VolumeOptions = { Labels: { [VOLUME_CLAIM_LABEL]: 'true' } };
  const written = { Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions } as const;
  const read = { Type: 'volume', Source: 'shop_sites', Target: '/sites', ReadOnly: true, VolumeOptions } as const;
  const TaskTemplate = { ContainerSpec: { Mounts: [written, read] } };
  expect(dataMounts({ Labels: { 'ruche.volume.affinity': 'require' }, TaskTemplate })).toEqual([written]);
});
