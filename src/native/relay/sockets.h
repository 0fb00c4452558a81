// Socket options and addresses, for all parts of the relay.
#pragma once

#include <netinet/in.h>
#include <sys/socket.h>

#include "frames.h"

namespace arctic::relay {

void SetInt(int fd, int level, int option, int value);
// Past the kernel's bounds where it allows that; 0 leaves the buffer alone.
void SetBuffer(int fd, int force, int ordinary, uint32_t bytes);
// A flow's connection is reset when its descriptor is closed, also by a process that is killed: a FIN would tell the client or
// server that it has all the data. An orderly close clears this first.
void SetResetOnClose(int fd, bool reset);
void ResetAndClose(int fd);
int PendingError(int fd);
socklen_t ToSockaddr(const Address& address, uint16_t port, sockaddr_storage* out);
void FromSockaddr(const sockaddr_storage& from, Address* address, uint16_t* port);
// Bytes for the key of a map.
std::string KeyOf(const Address& address, uint16_t port = 0);

}  // namespace arctic::relay
