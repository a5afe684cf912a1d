/** Characters that control a terminal or change the direction of the text after them. */
const CONTROL_CHARACTERS = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;
/** The same, except for tabs and line endings. A lone carriage return would overwrite its line. */
const CONTROL_CHARACTERS_IN_TEXT = /(?![\t\n]|\r\n)[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/** Replaces control characters with spaces, and keeps tabs and line endings. */
export const sanitizeText = (text: string): string => text.replace(CONTROL_CHARACTERS_IN_TEXT, ' ');

/** Replaces all control characters with spaces. */
export const sanitizeLine = (text: string): string => text.replace(CONTROL_CHARACTERS, ' ');
