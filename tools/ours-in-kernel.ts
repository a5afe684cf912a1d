import { execFileSync } from 'node:child_process';

const lists = {
  namespace: 'ip netns list',
  link: 'ip -brief link',
  table: 'nft list tables',
  mount: 'findmnt --list --output TARGET',
  'control group': 'find /sys/fs/cgroup -maxdepth 2 -type d',
};

/** What this machine's kernel holds under a name of ours, each in a few words. Needs root. */
export function oursInKernel(): ReadonlySet<string> {
  return new Set(
    Object.entries(lists).flatMap(([kind, command]) => {
      const [program = '', ...args] = command.split(' ');
      const names = execFileSync(program, args, { encoding: 'utf8' }).match(/\S*ruche[^\s@]*/g) ?? [];
      return names.map((name) => `${kind} ${name}`);
    }),
  );
}
