import { expect, test } from 'vitest';
import { NO_SERVICE } from '../../../model/index.ts';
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

test.each([
  ['a task', 'web', ['10.0.1.3']],
  ['a standalone container', NO_SERVICE, []],
])('suspends only the namespace of a task when %s leaves a network', (_, ServiceID, expected) => {
  const suspended: string[] = [];
  const links = new ContainerLinks({
    networks: { taskByAddress: () => ({ ServiceID }) },
    suspend: (address: string) => suspended.push(address),
  } as unknown as ContainerLinksOptions);
  links.leave({ id: 'e1', addresses: ['10.0.1.3/24'] });
  expect(suspended).toEqual(expected);
});
