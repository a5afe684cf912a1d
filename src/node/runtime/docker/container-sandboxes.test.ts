import { expect, test } from 'vitest';
import { ContainerPlaces, type ContainerPlacesOptions } from './container-sandboxes.ts';

test('at its end the names of containers that have ended are given back, whatever the engine has told', async () => {
  const given: string[] = [];
  const run: ContainerPlacesOptions['run'] = async ([program, ...args], input) => {
    if (program === 'ip') return args.at(-1) === 'r-c-running' ? '4711\n' : '';
    given.push(/ip netns delete (\S+)/.exec(input)?.[1] ?? '');
    return '';
  };
  const list = async () => ['r-c-running', 'r-c-ended', 'r-task', 'others'];
  // Nothing is asked of the engine, which may be away.
  const places = new ContainerPlaces({
    run,
    list,
    prefix: 'r-c-',
  } as Partial<ContainerPlacesOptions> as ContainerPlacesOptions);
  await places.close();
  expect(given).toEqual(['r-c-ended']);
});
