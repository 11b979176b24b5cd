// glibc 2.38 has a new version of fmod, and a program that is linked with it does not start on Debian 12. boards/cargo
// sends all calls here, to the version that every glibc for the architecture has.
#if defined __x86_64__
#define FIRST_GLIBC "2.2.5"
#elif defined __aarch64__
#define FIRST_GLIBC "2.17"
#elif defined __arm__
#define FIRST_GLIBC "2.4"
#elif defined __riscv
#define FIRST_GLIBC "2.27"
#endif

double first_fmod(double dividend, double divisor);
__asm__(".symver first_fmod, fmod@GLIBC_" FIRST_GLIBC);

double __wrap_fmod(double dividend, double divisor) { return first_fmod(dividend, divisor); }
