import { expect, test } from 'vitest';
import { ContainerSandboxes, type ContainerSandboxesOptions } from './container-sandboxes.ts';

test('close deletes the namespace names of exited containers, even if the engine has not reported the exits', async () => {
  const deleted: string[] = [];
  const run: ContainerSandboxesOptions['run'] = async ([program, ...args], input) => {
    if (program === 'ip') return args.at(-1) === 'r-c-running' ? '4711\n' : '';
    deleted.push(/ip netns delete (\S+)/.exec(input)?.[1] ?? '');
    return '';
  };
  const list = async () => ['r-c-running', 'r-c-ended', 'r-task', 'others'];
  // Closing must not query the engine, which may be unavailable.
  const sandboxes = new ContainerSandboxes({
    run,
    list,
    prefix: 'r-c-',
  } as Partial<ContainerSandboxesOptions> as ContainerSandboxesOptions);
  await sandboxes.close();
  expect(deleted).toEqual(['r-c-ended']);
});
