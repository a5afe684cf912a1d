import type * as Type from 'typebox';
import { flag, list, named, text } from './fields.ts';

export const rotationResultSchema = named('RotationResult', {
  ID: text('The version that has the new content.'),
  Name: text(),
  Services: list(
    named('RotatedService', { ID: text(), Name: text(), IsJob: flag('A job is not run again.') }),
    'The services that use this version. Their rolling updates have only started.',
  ),
  Warnings: list(text()),
});
export type RotationResult = Type.Static<typeof rotationResultSchema>;
