/** Masks the passwords in the URLs and the mount options that an error message quotes. */
export function maskPasswords(text: string): string {
  return text
    .replaceAll(/:\/\/[^\s/]*@/g, '://***@')
    .replaceAll(/\b(pass|passwd|password2?|secret)=.*?(?=,|: |$)/gim, '$1=***');
}
