import * as Type from 'typebox';
import { list, named, text } from './fields.ts';
import { remediesSchema } from './remedies.ts';

const warningDetail = named('WarningDetail', {
  Code: text('The kind of warning, such as `outage`. Programs should read this, because messages can change.'),
  Subject: text('The name of the service, network, volume, image or stack, or else `cluster`.'),
  Message: text(),
  Remedies: remediesSchema,
});
export type WarningDetail = Type.Static<typeof warningDetail>;

/** The properties of a response that has warnings. */
export const warningProperties = {
  Warnings: list(text()),
  WarningDetails: Type.Optional(list(warningDetail, 'All warnings of the response, with codes.')),
};
