# It compiles six files of the product again.
set(slow ON)
