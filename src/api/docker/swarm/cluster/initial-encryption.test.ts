import { expect, test } from 'vitest';
import { ENCRYPTION_LABEL, ENCRYPTION_UNAVAILABLE_LABEL, WIREGUARD_MISSING } from '../../../../model/index.ts';
import type { ApiPorts } from '../../../ports.ts';
import { withInitialEncryption } from './encryption.ts';

async function labelsOf(hasWireGuard: boolean, choice?: 'true' | 'false', address = '192.0.2.1') {
  const requireWireGuard = () => (hasWireGuard ? Promise.resolve() : Promise.reject(new Error(WIREGUARD_MISSING)));
  const ports = { portProber: { requireWireGuard } } as unknown as ApiPorts;
  const Labels = choice === undefined ? {} : { [ENCRYPTION_LABEL]: choice };
  return (await withInitialEncryption(ports, { Spec: { Labels } }, address)).Spec?.Labels;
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

test('a cluster on a loopback address is encrypted only on request', async () => {
  expect(await labelsOf(true, undefined, '127.0.0.1')).toEqual({});
  expect(await labelsOf(true, 'true', '127.0.0.1')).toEqual({ [ENCRYPTION_LABEL]: 'true' });
});
