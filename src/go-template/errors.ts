import { type CodeOf, defineErrors, invalidArgument } from '../base/index.ts';

export const goTemplateError = defineErrors({
  'template-invalid': invalidArgument(({ reason }: { reason: string }) => reason),
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    goTemplate: CodeOf<typeof goTemplateError>;
  }
}
