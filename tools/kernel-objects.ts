import { execFileSync } from 'node:child_process';

const lists = {
  namespace: 'ip netns list',
  link: 'ip -brief link',
  table: 'nft list tables',
  mount: 'findmnt --list --output TARGET',
  cgroup: 'find /sys/fs/cgroup -maxdepth 2 -type d',
};

/** Lists the kernel objects whose names mark them as created by Ruche, as `KIND NAME`. Requires root. */
export function kernelObjects(): ReadonlySet<string> {
  return new Set(
    Object.entries(lists).flatMap(([kind, command]) => {
      const [program = '', ...args] = command.split(' ');
      const names = execFileSync(program, args, { encoding: 'utf8' }).match(/\S*ruche[^\s@]*/g) ?? [];
      return names.map((name) => `${kind} ${name}`);
    }),
  );
}
