import { type CodeOf, defineErrors } from '../../base/index.ts';
import { COMMAND, commandOf } from '../../model/index.ts';

export const monitoringCliError = defineErrors({
  'shell-failed': { kind: 'internal', message: ({ reason }: { reason: string }) => reason },
  'dashboard-disabled': {
    kind: 'invalid',
    message: () => `the dashboard is off; to turn it on, run: ${commandOf({ Kind: 'enable-endpoint' })}`,
  },
  'destination-name-invalid': {
    kind: 'invalid',
    message: () =>
      'the first argument must be the name of a destination, with up to 63 letters, digits, dots, hyphens and underscores',
  },
  'destination-url-twice': {
    kind: 'invalid',
    message: () => 'give the URL as an argument or with --url-file, not both',
  },
  'network-doctor-needs-root': {
    kind: 'forbidden',
    message: () => `inspecting this node's networks requires root; run: sudo ${COMMAND.networkDoctor}`,
  },
  'report-log-unavailable': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `${reason}; run this command as root on a node, and add --daemon-log FILE if systemd does not run the daemon`,
  },
  'history-name-empty': {
    kind: 'invalid',
    message: () => 'the name of the service is empty; leave it out to see the history of all services',
  },
  'top-needs-terminal': {
    kind: 'invalid',
    message: () => `top needs a terminal; use "ssh -t" on a remote host, or "${COMMAND.status} --json" in a script`,
  },
  'replica-count-invalid': {
    kind: 'invalid',
    message: ({ count }: { count: string }) => `"${count}" is not a number of replicas; press c to try again`,
  },
});

declare module '../../base/index.ts' {
  interface ErrorCodes {
    monitoringCli: CodeOf<typeof monitoringCliError>;
  }
}
