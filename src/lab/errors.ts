import { type CodeOf, defineErrors } from '../base/index.ts';

export const labError = defineErrors({
  'lab-not-root': {
    kind: 'forbidden',
    message: () => 'a lab is made of network namespaces and daemons, which need root: run it with sudo',
  },
  'lab-tools-missing': {
    kind: 'unavailable',
    message: ({ tools, mend }: { tools: string; mend: string }) =>
      `this machine lacks what a lab needs (${tools}): ${mend}`,
  },
  'lab-size-wrong': {
    kind: 'invalid',
    message: ({ managers, workers, most }: { managers: number; workers: number; most: number }) =>
      `a lab has at least one manager and at most ${most} hosts, not ${managers} managers and ${workers} workers`,
  },
  'lab-size-text-wrong': {
    kind: 'invalid',
    message: ({ text }: { text: string }) => `${JSON.stringify(text)} is no size such as 4g or 512m`,
  },
  'lab-names-wrong': { kind: 'invalid', message: ({ why }: { why: string }) => `these names can't be: ${why}` },
  'lab-groups-wrong': {
    kind: 'invalid',
    message: () => 'name two groups of hosts or more, with a / between them: ruche lab partition node1 node2 / node3',
  },
  'lab-exists': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `there is a lab "${name}" already: ruche lab down --lab ${name}, or choose another name with --lab`,
  },
  'lab-too-many': {
    kind: 'conflict',
    message: ({ most }: { most: number }) => `this machine has ${most} labs already: ruche lab ls`,
  },
  'lab-being-built': {
    kind: 'conflict',
    message: ({ name, pid }: { name: string; pid: number }) =>
      `the lab "${name}" is being built by process ${pid}: end that first, it takes down what it began`,
  },
  'lab-interrupted': { kind: 'unavailable', message: () => 'interrupted; "ruche lab ls" shows what there is' },
  'lab-unknown': {
    kind: 'notFound',
    message: ({ name, labs }: { name: string; labs: string }) =>
      `there is no lab "${name}"${labs === '' ? ': ruche lab up makes one' : `; there are: ${labs}`}`,
  },
  'lab-none': { kind: 'notFound', message: () => 'there is no lab: ruche lab up makes one' },
  'lab-which': {
    kind: 'invalid',
    message: ({ labs }: { labs: string }) => `there are several labs: say which with --lab (${labs})`,
  },
  'lab-host-unknown': {
    kind: 'notFound',
    message: ({ name, lab, hosts }: { name: string; lab: string; hosts: string }) =>
      `the lab "${lab}" has no host ${name}; it has ${hosts}`,
  },
  'lab-command-failed': {
    kind: 'internal',
    message: ({ command, why }: { command: string; why: string }) => `${command} failed: ${why}`,
  },
  'lab-daemon-ended': {
    kind: 'unavailable',
    message: ({ name, why }: { name: string; why: string }) => `the daemon of ${name} ended before it answered: ${why}`,
  },
  'lab-daemon-silent': {
    kind: 'unavailable',
    message: ({ name, timeoutMs, why }: { name: string; timeoutMs: number; why: string }) =>
      `the daemon of ${name} did not answer within ${timeoutMs / 1000} s: ${why}`,
  },
  'lab-swarm-refused': {
    kind: 'unavailable',
    message: ({ name, why }: { name: string; why: string }) => `${name} did not come into the swarm: ${why}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    lab: CodeOf<typeof labError>;
  }
}
