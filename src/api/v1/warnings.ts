import type { WarningDetail } from '../../contract/index.ts';
import type { Finding, Warning } from '../../control/index.ts';

export function warningDetails(warnings: readonly Finding[]): WarningDetail[] {
  return warnings.map(({ code, subject, message, remedies }) => ({
    Code: code,
    Subject: subject,
    Message: message,
    ...(remedies && { Remedies: [...remedies] }),
  }));
}

/** Returns the fields of a response that list its warnings, for people and for programs. */
export function warningFields(warnings: readonly Warning[]): { Warnings: string[]; WarningDetails: WarningDetail[] } {
  return { Warnings: warnings.map(({ message }) => message), WarningDetails: warningDetails(warnings) };
}
