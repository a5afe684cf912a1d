import { expect, test } from 'vitest';
import { ContainerLinks, type ContainerLinksOptions } from './container-links.ts';

/** Requests a task's address while the last known state says that another container has it. */
function allocate(hasHolderExited: boolean): Promise<string> {
  let isHeld = true;
  const links = new ContainerLinks({
    networks: { taskByAddress: () => ({ ServiceID: 'web' }), hasContainer: () => isHeld },
    forgetIfExited: async () => {
      isHeld = !hasHolderExited;
    },
  } as unknown as ContainerLinksOptions);
  return links.allocateAddress({ network: 'n1', subnet: '10.0.1.0/24' }, '10.0.1.3');
}

test('gives a task the address of a container whose exit the engine has not reported yet', async () => {
  expect(await allocate(true)).toBe('10.0.1.3/24');
  await expect(allocate(false)).rejects.toThrow('Address already in use');
});
