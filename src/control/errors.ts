import { type CodeOf, defineErrors } from '../base/index.ts';

export const controlError = defineErrors({
  'node-demote-last-manager': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: () => 'attempting to demote the last manager of the swarm',
  },
  'node-demote-loses-quorum': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ unavailable }: { unavailable: string }) =>
      `can't remove member from the raft: this would result in a loss of quorum. These managers are not available: ${unavailable}. Wait until "docker node ls" shows them as reachable, or demote them first`,
  },
  'node-is-manager': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ id }: { id: string }) =>
      `node ${id} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal`,
  },
  'node-not-down': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ id }: { id: string }) => `node ${id} is not down and can't be removed`,
  },
  'network-not-attachable': {
    kind: 'forbidden',
    message: ({ name }: { name: string }) =>
      `Could not attach to network ${name}: rpc error: code = PermissionDenied desc = network ${name} not manually attachable`,
  },
  'address-outside-subnets': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `invalid endpoint settings: no configured subnet contains IP address ${address}`,
  },
  'object-not-found': {
    kind: 'notFound',
    message: ({ object, id }: { object: string; id: string }) => `${object} ${id} not found`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    control: CodeOf<typeof controlError>;
  }
}
