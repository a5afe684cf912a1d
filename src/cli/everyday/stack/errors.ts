import { type CodeOf, defineErrors, messageOf } from '../../../base/index.ts';
import { COMMAND, commandOf } from '../../../model/index.ts';

export const stackCliError = defineErrors({
  'preview-removal-pending': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `the preview ${name} is not removed yet, because ${reason}; the cluster keeps trying`,
  },
  'stack-name-required': {
    kind: 'invalid',
    message: () => `to delete volumes without a prompt, name the stack: ${COMMAND.stackRm} --volumes --yes STACK`,
  },
  'accepted-status-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) =>
      `invalid --accept-status "${value}"; use one HTTP status from 400 to 599`,
  },
  'registry-helper-failed': {
    kind: 'unavailable',
    message: ({ program, address, reason }: { program: string; address: string; reason: string }) =>
      `${program} cannot provide the credentials for ${address}: ${reason}`,
  },
  'stack-ingress-failed': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `${reason}\nThe nodes keep trying, and the deployment continues. To follow it, run: ${commandOf({ Kind: 'follow-deployment', Stack: name })}`,
  },
  'stack-plan-refused': {
    kind: 'invalid',
    message: ({ obstacle }: { obstacle: string }) => `nothing was changed, because ${obstacle}`,
  },
  'stack-plan-omits': {
    kind: 'invalid',
    message: ({ messages, options }: { messages: readonly string[]; options: string }) =>
      `nothing was changed, because this plan gives up what the stack has:\n  ${messages.join('\n  ')}\nIf you want that, add: ${options}`,
  },
  'stack-plan-unconfirmed': {
    kind: 'invalid',
    message: ({ risks }: { risks: string }) =>
      `nothing was changed, because this plan ${risks}; to apply it, add --yes`,
  },
  'stack-submission-unknown': {
    kind: 'unavailable',
    message: ({ name, cause }: { name: string; cause: unknown }) =>
      `the deployment may or may not have started (${messageOf(cause)}); to find out, run: ${commandOf({ Kind: 'list-revisions', Stack: name })}`,
  },
  'stack-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `there is no stack ${name}; to list the stacks, run: ${commandOf({ Kind: 'list-stacks' })}`,
  },
  'stack-revision-invalid': {
    kind: 'invalid',
    message: ({ text }: { text: string }) =>
      `"${text}" is not a revision; "${COMMAND.stackHistory}" lists their numbers`,
  },
  'stack-volumes-denied': {
    kind: 'invalid',
    message: () =>
      'deleting volumes requires the admin role or the privilege containers, so nothing was removed; to keep the volumes, omit --volumes',
  },
  'stack-volumes-remain': {
    kind: 'unavailable',
    message: ({ stack, problems }: { stack: string; problems: readonly string[] }) =>
      `the stack is removed, but some of its volumes may remain:\n  ${problems.join('\n  ')}\nYou can run the command again. To undo it instead, run: ${commandOf({ Kind: 'restore-stack', Stack: stack })}`,
  },
});

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    stackCli: CodeOf<typeof stackCliError>;
  }
}
