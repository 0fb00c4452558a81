/** The methods of pino that engines and reconcilers call. */
export type LineLogger = Record<'debug' | 'info' | 'warn' | 'error', (fields: object, text: string) => void>;
