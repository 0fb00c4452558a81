import type { buildConnector } from 'undici';
import { isEncrypted } from '../http/proxy.ts';

/** For requests that may hold a token: connects with TLS whatever the URL says, and never yields a connection without it. */
export const overTls =
  (connect: buildConnector.connector): buildConnector.connector =>
  (target, callback) => {
    const port = target.port || (target.protocol === 'https:' ? '443' : '80');
    connect({ ...target, protocol: 'https:', port }, (error, socket) => {
      if (error !== null) return callback(error, null);
      if (isEncrypted(socket)) return callback(null, socket);
      socket.destroy();
      callback(Object.assign(new Error('the connection has no TLS'), { code: 'ERR_SSL_MISSING' }), null);
    });
  };
