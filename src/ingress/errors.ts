import { type CodeOf, defineErrors } from '../base/index.ts';
import { quoteCommand } from '../model/index.ts';

export const ingressError = defineErrors({
  'acme-failed': {
    kind: 'unavailable',
    message: ({ server, reason }: { server: string; reason: string }) => `the order at ${server} failed: ${reason}`,
  },
  'acme-validation-failed': {
    kind: 'unavailable',
    message: ({ advice, detail }: { advice: string; detail: string }) => `${advice}. The CA reports: ${detail}`,
  },
  'acme-dns-failed': {
    kind: 'unavailable',
    message: ({ reason, httpReason }: { reason: string; httpReason: string | undefined }) =>
      `the DNS challenge failed: ${reason}${httpReason === undefined ? '' : `. The HTTP challenge failed too: ${httpReason}`}`,
  },
  'dns-provider-refused': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `the DNS provider cannot be used: ${reason}`,
  },
  'dns-provider-unusable': {
    kind: 'invalid',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `lego cannot use the DNS provider ${name}: ${reason}. "lego dnshelp -c ${name}" lists the variables for --dns-credentials. ` +
      "Debian's build omits some of the providers in its help, such as cloudflare. For those, install lego from " +
      'https://github.com/go-acme/lego/releases as /usr/local/bin/lego on every manager',
  },
  'ingress-user-missing': {
    kind: 'unavailable',
    message: ({ user }: { user: string }) =>
      `the user ${user} does not exist: run "useradd --system ${user}" on the node`,
  },
  'haproxy-failed': {
    kind: 'unavailable',
    message: ({ action, reason }: { action: string; reason: string }) => `HAProxy failed to ${action}: ${reason}`,
  },
  'haproxy-directory-private': {
    kind: 'unavailable',
    message: ({ user, directory }: { user: string; directory: string }) =>
      `the user ${user} cannot enter ${directory}: run "chmod o+x" on that directory and those above it, or choose another runDirectory`,
  },
  'floating-address-unusable': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) => reason,
  },
  'dns-address-unusable': {
    kind: 'unavailable',
    message: ({ address }: { address: string }) =>
      `no interface of the node has the address ${address}: add it there, or correct the node's label ruche.public-address`,
  },
  'gdnsd-failed': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) => `gdnsd failed to start: ${reason}`,
  },
  'ingress-program-exited': {
    kind: 'unavailable',
    message: ({ program, log }: { program: string; log: string }) =>
      `the ${program} process has exited: see ${log} on the node`,
  },
  'proxy-port-in-use': {
    kind: 'unavailable',
    message: ({ port }: { port: number }) =>
      `another process uses port ${port}: stop it, or choose other ports or nodes with ${quoteCommand({ Kind: 'enable-ingress' })}`,
  },
  'proxy-needs-overlay': {
    kind: 'unavailable',
    message: () =>
      `the proxy cannot reach tasks, because the node has no overlay networks: run ${quoteCommand({ Kind: 'check-host' })} on it`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    ingress: CodeOf<typeof ingressError>;
  }
}
