import { expect, test } from 'vitest';
import { ENCRYPTION_LABEL, ENCRYPTION_UNAVAILABLE_LABEL, WIREGUARD_MISSING } from '../../../../model/index.ts';
import type { ApiPorts } from '../../../ports.ts';
import { withInitialEncryption } from './encryption.ts';

async function labelsOf(hasWireGuard: boolean, choice?: 'true' | 'false') {
  const requireWireGuard = () => (hasWireGuard ? Promise.resolve() : Promise.reject(new Error(WIREGUARD_MISSING)));
  const ports = { portProber: { requireWireGuard } } as unknown as ApiPorts;
  const Labels = choice === undefined ? {} : { [ENCRYPTION_LABEL]: choice };
  return (await withInitialEncryption(ports, { Spec: { Labels } })).Spec?.Labels;
}

test('a new cluster is encrypted where WireGuard works, unless the request says otherwise', async () => {
  expect(await labelsOf(true)).toEqual({ [ENCRYPTION_LABEL]: 'true' });
  expect(await labelsOf(true, 'false')).toEqual({ [ENCRYPTION_LABEL]: 'false' });
});

test('without WireGuard, only a request for encryption fails, and it names the option', async () => {
  expect(await labelsOf(false)).toEqual({ [ENCRYPTION_UNAVAILABLE_LABEL]: 'true' });
  expect(await labelsOf(false, 'false')).toEqual({ [ENCRYPTION_LABEL]: 'false' });
  await expect(labelsOf(false, 'true')).rejects.toThrow(/no WireGuard.*ruche init --no-encryption/s);
});
