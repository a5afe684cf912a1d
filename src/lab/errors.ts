import { type CodeOf, defineErrors } from '../base/index.ts';
import { COMMAND, commandLine } from '../model/index.ts';

export const labError = defineErrors({
  'lab-not-root': {
    kind: 'forbidden',
    message: () =>
      'a lab requires root to create network namespaces and run daemons; run the command with sudo, as in: sudo npm start',
  },
  'lab-tools-missing': {
    kind: 'unavailable',
    message: ({ tools, installCommand }: { tools: string; installCommand: string }) =>
      `required tools are missing on this host (${tools}); install them with: ${installCommand}`,
  },
  'lab-host-count-invalid': {
    kind: 'invalid',
    message: ({ managers, workers, max }: { managers: number; workers: number; max: number }) =>
      `a lab must have at least one manager and at most ${max} hosts; got ${managers} managers and ${workers} workers`,
  },
  'lab-simulated-too-many': {
    kind: 'invalid',
    message: ({ count, max }: { count: number; max: number }) =>
      `a lab can have at most ${max} simulated workers; got ${count}`,
  },
  'lab-simulated-needs-swarm': {
    kind: 'invalid',
    message: () => 'simulated workers need a swarm to join; remove either --no-swarm or --simulated-workers',
  },
  'lab-simulated-failed': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) => `failed to start the simulated workers: ${reason}`,
  },
  'lab-images-need-embedded': {
    kind: 'invalid',
    message: () => 'Docker Engines cannot share an image cache; remove either --keep-images or --engine docker',
  },
  'lab-images-not-shared': {
    kind: 'invalid',
    message: () => 'only a shared image store can be kept; remove either --keep-images or --separate-images',
  },
  'lab-setting-reserved': {
    kind: 'invalid',
    message: ({ key, flag }: { key: string; flag: string }) =>
      `the lab sets "${key}" for each host; remove it from the --daemon-config file${flag && ` and use ${flag} instead`}`,
  },
  'lab-size-invalid': {
    kind: 'invalid',
    message: ({ text }: { text: string }) => `invalid size ${JSON.stringify(text)}: use a value such as 4g or 512m`,
  },
  'lab-name-invalid': { kind: 'invalid', message: ({ reason }: { reason: string }) => `invalid name: ${reason}` },
  'lab-groups-invalid': {
    kind: 'invalid',
    message: () =>
      `specify at least two groups of hosts separated by /, for example: ${COMMAND.labPartition} node1 node2 / node3`,
  },
  'lab-exists': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `lab "${name}" already exists; remove it with "${commandLine(COMMAND.labDown, '--lab', name)}" or choose another name with --lab`,
  },
  'lab-too-many': {
    kind: 'conflict',
    message: ({ max }: { max: number }) =>
      `this host already has the maximum of ${max} labs; list them with "${COMMAND.labLs}"`,
  },
  'lab-being-built': {
    kind: 'conflict',
    message: ({ name, pid }: { name: string; pid: number }) =>
      `lab "${name}" is being built by process ${pid}; stop that process first, and it will remove the incomplete lab`,
  },
  'lab-interrupted': {
    kind: 'unavailable',
    message: () => `interrupted; run "${COMMAND.labLs}" to see the current state`,
  },
  'lab-unknown': {
    kind: 'notFound',
    message: ({ name, labs }: { name: string; labs: string }) =>
      `lab "${name}" not found${labs === '' ? `; create it with "${COMMAND.labUp}"` : `; existing labs: ${labs}`}`,
  },
  'lab-none': { kind: 'notFound', message: () => `no lab exists; create one with "${COMMAND.labUp}"` },
  'lab-ambiguous': {
    kind: 'invalid',
    message: ({ labs }: { labs: string }) => `multiple labs exist; select one with --lab (${labs})`,
  },
  'lab-host-unknown': {
    kind: 'notFound',
    message: ({ name, lab, hosts }: { name: string; lab: string; hosts: string }) =>
      `lab "${lab}" has no host ${name}; its hosts are ${hosts}`,
  },
  'lab-no-manager': {
    kind: 'unavailable',
    message: () => `no manager of the lab is responding; start the hosts with "${COMMAND.labStart}"`,
  },
  'lab-dashboard-failed': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) => `cannot serve the dashboard: ${reason}`,
  },
  'lab-link-invalid': {
    kind: 'unauthorized',
    message: () => `this login link is invalid or has been used; get another one with "${COMMAND.labDashboard}"`,
  },
  'lab-request-denied': { kind: 'forbidden', message: ({ reason }: { reason: string }) => `access denied: ${reason}` },
  'lab-control-unknown': {
    kind: 'notFound',
    message: ({ endpoint }: { endpoint: string }) => `${endpoint} is not a host control`,
  },
  'lab-command-failed': {
    kind: 'internal',
    message: ({ command, reason }: { command: string; reason: string }) => `${command} failed: ${reason}`,
  },
  'lab-daemon-exited': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `the daemon on ${name} exited before it became ready: ${reason}`,
  },
  'lab-daemon-timeout': {
    kind: 'unavailable',
    message: ({ name, timeoutMs, reason }: { name: string; timeoutMs: number; reason: string }) =>
      `the daemon on ${name} did not respond within ${timeoutMs / 1000} s: ${reason}`,
  },
  'lab-swarm-join-failed': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) => `${name} failed to join the swarm: ${reason}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    lab: CodeOf<typeof labError>;
  }
}
