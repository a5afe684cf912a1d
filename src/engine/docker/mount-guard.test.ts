import { expect, test } from 'vitest';
import { isHardenedRunc } from './mount-guard.ts';

test('trusts only the releases of runc that verify /dev and /proc', () => {
  const hardened = ['1.2.8', '1.3.3+ds1', '1.4.0', '2.0.0'];
  const others = ['', '1.1.15+ds1', '1.2.7', '1.3.2', '1.4.0-rc.1'];
  expect([...hardened, ...others].filter(isHardenedRunc)).toEqual(hardened);
});
